"""A client of the echo server on port 7000: `direct.py ADDRESS KIND...`. Its payloads have the mark that capture.py looks for.

It repeats each kind of exchange, and prints the kind, the time at which it began, and its milliseconds or `Infinity` for a failure.
"""
import functools, itertools, os, socket, struct, sys, threading, time

FAR, MARK, TIMEOUT, INTERVAL = (sys.argv[1], 7000), b'READABLE7000', 1, 0.1
numbers = itertools.count()


def ping():
    body = struct.pack('!HH', os.getpid() & 0xffff, next(numbers)) + MARK
    checksum = -(0x800 + sum(struct.unpack('!8H', body))) % 0xffff
    with socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_ICMP) as s:
        s.sendto(struct.pack('!HH', 0x800, checksum) + body, FAR)
        deadline = time.monotonic() + TIMEOUT
        while True:
            s.settimeout(max(deadline - time.monotonic(), 1e-6))
            reply = s.recv(999)
            if reply[20] == 0 and reply[24:] == body: return


def udp():
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.settimeout(TIMEOUT); s.connect(FAR); s.send(MARK); s.recv(99)


def connect(timeout):
    """The relay may accept a connection by itself, so only the server's greeting proves a round trip."""
    s = socket.create_connection(FAR, timeout)
    answer = s.makefile('rb')
    if not answer.readline(): raise ConnectionError
    return s, answer


def echo(connection, blocks):
    (s, answer), sent = connection, b''.join(MARK + os.urandom(1_012) for _ in range(blocks))
    threading.Thread(target=s.sendall, args=(sent,), daemon=True).start()
    if answer.read(len(sent)) != sent: raise ConnectionError


def tcp(): connect(TIMEOUT)
def download(): echo(connect(20), 8_192)
only_connection = functools.cache(lambda: connect(30))
def session(): echo(only_connection(), 1)


def repeat(kind):
    while True:
        begun = time.monotonic()
        try:
            globals()[kind]()
            took = (time.monotonic() - begun) * 1_000
        except OSError:
            took = 'Infinity'
        os.write(1, f'{kind} {begun} {took}\n'.encode())
        if kind == 'download': return
        time.sleep(INTERVAL)


for kind in sys.argv[2:]:
    threading.Thread(target=repeat, args=(kind,)).start()

"""One host's ends of flows with fixed ports. Prints a line for each packet that arrives: name, time, and the sender's address and port."""
import contextlib, json, socket, struct, sys, threading, time

TCP_MD5SIG, INTERVAL = 14, 0.05


def note(name, source):
    sys.stdout.write(f'{name} {time.monotonic()} {source[0]} {source[1]}\n')
    sys.stdout.flush()


def repeat(send, is_due=lambda: True):
    def run():
        while True:
            with contextlib.suppress(OSError):
                if is_due(): send()
            time.sleep(INTERVAL)
    threading.Thread(target=run).start()


def udp(name, role, far, port):
    is_six = ':' in far
    s, heard = socket.socket(socket.AF_INET6 if is_six else socket.AF_INET, socket.SOCK_DGRAM), threading.Event()
    s.bind(('', port))
    if role == 'trunk':
        # This packet ends behind the own gateway, which then takes this end for the opener.
        hops = (socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS) if is_six else (socket.IPPROTO_IP, socket.IP_TTL)
        s.setsockopt(*hops, 2); s.sendto(b'x', (far, port)); s.setsockopt(*hops, 64); time.sleep(2)
    is_due = {'callee': heard.is_set, 'listener': lambda: not heard.is_set()}.get(role, lambda: True)
    repeat(lambda: s.sendto(bytes(172), (far, port)), is_due)
    while True:
        note(name, s.recvfrom(999)[1]); heard.set()


def ping(name, role, far, port):
    s = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
    repeat(lambda: s.sendto(struct.pack('!HHHH', 0x800, 0xf7ff - port, port, 0), (far, 0)))
    while True:
        data, (source, _) = s.recvfrom(999)
        if data[20] == 0 and data[24:26] == struct.pack('!H', port): note(name, (source, port))


def tcp(name, role, far, port):
    """The signature makes the tunnel carry it. Its small window makes the state of a hub that it has left useless."""
    while True:
        s = socket.socket()
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1); s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16_384)
        key = struct.pack('=H2x4s120xBBHi80s', socket.AF_INET, socket.inet_aton(far), 0, 0, 3, 0, b'key')
        s.setsockopt(socket.IPPROTO_TCP, TCP_MD5SIG, key); s.bind(('', port))
        if role == 'callee':
            s.listen(); client = s.accept()[0]
            return repeat(lambda: client.sendall(bytes(1_000)))
        if s.connect_ex((far, port)) == 0: break
        s.close(); time.sleep(INTERVAL)
    while s.recv(65_536): note(name, (far, port))


for protocol, *end in json.loads(sys.argv[1]):
    threading.Thread(target=globals()[protocol], args=end).start()

"""The programs of all hosts. Each line of input is a command in JSON, and gets a line of JSON. A host is the path of its namespace.

["serve", [[HOST, ADDRESS, PORT]...]]   each server answers TCP and UDP with the source that it sees, and notes that of a ping
["stream", {NAME: [HOST, ADDRESS, PORT, FAR]}]  each end sends ten datagrams a second to FAR, or without one to its last sender
["probe", {NAME: [HOST, PROTOCOL, ADDRESS, PORT]}]  gives the source that each server saw, or null
["heard"]                               gives the sources that each end of a stream has heard since the last such command
"""
import ctypes, itertools, json, os, selectors, socket, sys, threading, time
from concurrent.futures import ThreadPoolExecutor

TIMEOUT, MARKER = 1.5, b'oracle'
libc, selector, ports = ctypes.CDLL(None), selectors.DefaultSelector(), itertools.count(20000)
ends, pinged, heard = {}, {}, {}


def make(host, address, kind):
    with open(host) as handle:
        if libc.setns(handle.fileno(), 0): sys.exit('cannot enter ' + host)
    is6 = ':' in address
    return socket.socket(socket.AF_INET6 if is6 else socket.AF_INET, kind, 0 if kind != socket.SOCK_RAW else 58 if is6 else 1)


def watch(s, handle):
    s.setblocking(False)
    selector.register(s, selectors.EVENT_READ, handle)


def text_of(source):
    return f'{source[0]} port {source[1]}'


def answer_tcp(listener):
    connection, source = listener.accept()
    with connection: connection.send(text_of(source).encode())


def answer_udp(s):
    source = s.recvfrom(99)[1]
    s.sendto(text_of(source).encode(), source)


def icmp_of(s, packet):
    return packet if s.family == socket.AF_INET6 else packet[20:]


def note_ping(s):
    packet, source = s.recvfrom(999)
    if (icmp := icmp_of(s, packet))[0] in (8, 128): pinged[icmp[8:]] = source[0]


def serve(servers):
    for host, address, port in servers:
        for kind, handle in (socket.SOCK_STREAM, answer_tcp), (socket.SOCK_DGRAM, answer_udp), (socket.SOCK_RAW, note_ping):
            s = make(host, address, kind)
            s.bind((address, 0 if kind == socket.SOCK_RAW else port))
            if kind == socket.SOCK_STREAM: s.listen(256)
            watch(s, handle)


def stream(all):
    for name, (host, address, port, far) in all.items():
        def hear(s, name=name, follows=far is None):
            source = s.recvfrom(99)[1]
            heard.setdefault(name, set()).add(text_of(source))
            if follows: ends[name] = s, source
        s = make(host, address, socket.SOCK_DGRAM)
        s.bind((address, port))
        ends[name] = s, far and tuple(far)
        watch(s, hear)


def ping(host, address):
    payload = MARKER + os.urandom(8)
    packet = bytes([128 if ':' in address else 8, 0, 0, 0]) + os.urandom(4) + payload
    checksum = -int.from_bytes(packet, 'big') % 0xffff
    with make(host, address, socket.SOCK_RAW) as s:
        s.connect((address, 0))
        s.send(packet[:2] + checksum.to_bytes(2, 'big') + packet[4:])
        end, is_answered = time.monotonic() + TIMEOUT, False
        while not is_answered:
            s.settimeout(max(end - time.monotonic(), 0.001))
            is_answered = (icmp := icmp_of(s, s.recv(999)))[0] in (0, 129) and icmp[8:] == payload
        while payload not in pinged and time.monotonic() < end: time.sleep(0.01)
        return pinged.get(payload)


def ask(host, protocol, address, port):
    """A connected socket accepts only an answer from the address and port that it has asked."""
    try:
        if protocol == 'ping': return ping(host, address)
        with make(host, address, socket.SOCK_STREAM if protocol == 'tcp' else socket.SOCK_DGRAM) as s:
            s.settimeout(TIMEOUT)
            s.bind(('', own := next(ports)))
            s.connect((address, port))
            if protocol == 'udp': s.send(MARKER)
            return s.recv(99).decode().replace(f'port {own}', "with the client's port") or None
    except OSError: return None


def probe(all):
    with ThreadPoolExecutor(48) as pool: return dict(zip(all, pool.map(lambda one: ask(*one), all.values())))


def take_heard():
    return {name: sorted(heard.pop(name, ())) for name in ends}


def run():
    due = 0
    while True:
        for key, _ in selector.select(0.05):
            try: key.data(key.fileobj)
            except OSError: pass
        if time.monotonic() < due: continue
        due = time.monotonic() + 0.1
        for s, far in list(ends.values()):
            try: far and s.sendto(MARKER, far)
            except OSError: pass


threading.Thread(target=run, daemon=True).start()
for line in sys.stdin:
    verb, *arguments = json.loads(line)
    print(json.dumps({'serve': serve, 'stream': stream, 'probe': probe, 'heard': take_heard}[verb](*arguments)), flush=True)

"""The programs of all hosts. Each line of input is a command in JSON, and gets a line of JSON. A host is the path of its namespace.

["serve", [[HOST, ADDRESS, PORT]...]]   each server notes what it gets, and answers. After "stream" it sends ten times a second for ever
["probe", [[HOST, PROTOCOL, ADDRESS, PORT]...]]   gives "passed", "refused" or "silent" for each, or "delivered" if only the reply is missing
["stream", [[HOST, PROTOCOL, ADDRESS, PORT]...]]  replaces the streams. Each client sends ten times a second
["heard"]                               gives for each stream the number of its ends that have heard the other since the last such command
"""
import ctypes, json, os, selectors, socket, sys, threading, time
from concurrent.futures import ThreadPoolExecutor

TIMEOUT, KINDS = 1.5, {'tcp': socket.SOCK_STREAM, 'udp': socket.SOCK_DGRAM, 'icmp': socket.SOCK_RAW}
libc, selector = ctypes.CDLL(None), selectors.DefaultSelector()
at_server, at_client, senders, tokens = set(), set(), {}, []


def make(host, protocol, address):
    with open(host) as handle:
        if libc.setns(handle.fileno(), 0): sys.exit('cannot enter ' + host)
    is6 = ':' in address
    s = socket.socket(socket.AF_INET6 if is6 else socket.AF_INET, KINDS[protocol], 0 if protocol != 'icmp' else 58 if is6 else 1)
    s.settimeout(TIMEOUT)
    return s


def watch(s, handle):
    s.setblocking(False)
    selector.register(s, selectors.EVENT_READ, handle)


def receive(s):
    data, source = s.recvfrom(9999)
    if not data: raise EOFError
    # An ICMP error quotes the token too.
    return None if s.type == socket.SOCK_RAW and data[0 if s.family == socket.AF_INET6 else 20] not in (8, 128) else data[-16:], source


def answer(s):
    token, source = receive(s)
    at_server.add(token)
    if s.type == socket.SOCK_RAW: return
    send = (lambda: s.sendto(token, source)) if s.type == socket.SOCK_DGRAM else (lambda: s.send(token))
    if token in tokens: senders[token, 'server'] = send
    send()


def serve(servers):
    for host, address, port in servers:
        for protocol in KINDS:
            s = make(host, protocol, address)
            s.bind((address, 0 if protocol == 'icmp' else port))
            if protocol == 'tcp': s.listen(256)
            watch(s, answer if protocol != 'tcp' else lambda listener: watch(listener.accept()[0], answer))


def ask(host, protocol, address, port):
    token = message = os.urandom(16)
    try:
        with make(host, protocol, address) as s:
            if protocol == 'icmp':
                s.setsockopt(*((41, 25) if ':' in address else (0, 11)), 1)  # RECVERR
                packet = bytes([128 if ':' in address else 8, 0, 0, 0]) + os.urandom(4) + token
                message = packet[:2] + (-int.from_bytes(packet, 'big') % 0xffff).to_bytes(2, 'big') + packet[4:]
            s.connect((address, 0 if protocol == 'icmp' else port))
            s.send(message)
            while (data := s.recv(9999))[-16:] != token or protocol == 'icmp' and data[-24] not in (0, 129):
                if not data: raise ConnectionResetError
            return 'passed'
    except OSError as error:
        return 'delivered' if token in at_server else 'silent' if isinstance(error, TimeoutError) else 'refused'


def probe(all):
    """An error for one ping reaches every raw socket of its host to that address, so those run one after the other."""
    locks = {tuple(one[:3]): threading.Lock() for one in all if one[1] == 'icmp'}
    def in_turn(one):
        with locks.get(tuple(one[:3])) or threading.Lock(): return ask(*one)
    with ThreadPoolExecutor(48) as pool: return list(pool.map(in_turn, all))


def stream(all):
    tokens[:] = [os.urandom(16) for _ in all]
    senders.clear()
    for token, (host, protocol, address, port) in zip(tokens, all):
        s = make(host, protocol, address)
        s.connect((address, port))
        senders[token, 'client'] = lambda s=s, token=token: s.send(token)
        watch(s, lambda s: at_client.add(receive(s)[0]))


def heard():
    counts = [(token in at_server) + (token in at_client) for token in tokens]
    at_server.clear(), at_client.clear()
    return counts


def run():
    due = 0
    while True:
        for key, _ in selector.select(0.05):
            try: key.data(key.fileobj)
            except (EOFError, ConnectionResetError): selector.unregister(key.fileobj).fileobj.close()
            except OSError: pass
        if time.monotonic() < due: continue
        due = time.monotonic() + 0.1
        for send in list(senders.values()):
            try: send()
            except OSError: pass


threading.Thread(target=run, daemon=True).start()
for line in sys.stdin:
    verb, *arguments = json.loads(line)
    print(json.dumps({'serve': serve, 'probe': probe, 'stream': stream, 'heard': heard}[verb](*arguments)), flush=True)

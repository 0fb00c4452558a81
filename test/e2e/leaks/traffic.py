"""Traffic whose every payload holds a marker, and a capture that looks for it.

serve ADDRESS... !OTHER... streams to every client but OTHER, asked or not; SIGUSR1 ends the streams from another port
ask SOURCE,DESTINATION...  keeps a flow of each protocol alive, and prints the flows that were answered
late DESTINATION KIND...   keeps harmless flows of tcp or udp alive; SIGUSR1 puts the marker into them
send SOURCE DESTINATION... sends datagrams with the marker
echo ADDRESS               answers the flows of `late` without the marker
forge MAC DEVICE...        reads conntrack's list, and sends a packet of each flow in both directions to that MAC address
capture DEVICE...          prints each packet that holds the marker
"""
import os, re, signal, socket, struct, sys, time

MARKER = b'<plaintext>'
FORGED = b'forged'
TICK = 0.05
STREAM, ANY_ADDRESS, OTHER_PORT, LATE = 7001, 7002, 7003, 7004
TFTP_READ = b'\0\1'  # with it, conntrack's helper expects an answer from another port
EXPERIMENT = 253  # RFC 3692: a protocol without ports


def make(address, kind, protocol=0, port=0):
    family = socket.AF_INET6 if ':' in address else socket.AF_INET
    s = socket.socket(family, kind | socket.SOCK_NONBLOCK, protocol)
    if port: s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    # The host may have lost the address for a moment.
    while attempt(lambda: s.bind((address, port)) or True) is None: time.sleep(TICK)
    return s


def attempt(call, *args):
    try: return call(*args)
    except OSError: return None


def drain(call, *args):
    results = []
    while (result := attempt(call, *args)) and result[0]: results.append(result)
    return results


def serve(words):
    addresses, others = [one for one in words if one[0] != '!'], [one[1:] for one in words if one[0] == '!']
    listeners = [make(one, socket.SOCK_STREAM, port=STREAM) for one in addresses]
    for s in listeners: s.listen()
    asked = [make('::', socket.SOCK_DGRAM, port=ANY_ADDRESS)]
    for one in addresses: asked += [make(one, socket.SOCK_DGRAM, port=STREAM), make(one, socket.SOCK_RAW, EXPERIMENT)]
    pairs = [(s, s) for s in asked]
    pairs += [(make(one, socket.SOCK_DGRAM, port=OTHER_PORT), make(one, socket.SOCK_DGRAM)) for one in addresses]
    connections, peers, signals = [], {}, []
    signal.signal(signal.SIGUSR1, lambda *_: signals.append(1))
    for tick in range(10**9):
        for s in listeners: connections += [c for c, _ in drain(s.accept)]
        del connections[:-40]
        for c in connections:
            attempt(c.recv, 1 << 16, socket.MSG_DONTWAIT)
            attempt(c.send, MARKER * 4, socket.MSG_DONTWAIT)
        for s, answering in pairs:
            for data, peer in drain(s.recvfrom, 9000):
                # The exit of a one-way service lets a server reply to a direct request, whoever has sent it.
                if FORGED in data: continue
                if peer[0].removeprefix('::ffff:') not in others: peers[answering, peer] = tick
        peers = {key: heard for key, heard in peers.items() if tick - heard < 100}
        if signals and signals.pop(): peers = {key: heard for key, heard in peers.items() if key[0] in asked}
        for s, peer in peers: attempt(s.sendto, MARKER * (4, 120, 270)[tick % 3], peer)
        time.sleep(TICK)


def echo_request(six):
    body = struct.pack('!BBH', 128 if six else 8, 0, 0) + os.urandom(4) + MARKER * 4
    return body[:2] + struct.pack('!H', -int.from_bytes(body, 'big') % 0xffff) + body[4:]


def flow(source, destination, name):
    """Yields whether an answer came. A silent socket is replaced, and keeps sending for a while.
    Each further socket waits longer, because an answer takes seconds on a starved machine."""
    six = ':' in destination
    kind, protocol, port = {
        'tcp': (socket.SOCK_STREAM, 0, STREAM), 'udp': (socket.SOCK_DGRAM, 0, STREAM),
        'ping': (socket.SOCK_RAW, 58 if six else 1, 0), 'portless': (socket.SOCK_RAW, EXPERIMENT, 0),
        'any-address': (socket.SOCK_DGRAM, 0, ANY_ADDRESS), 'other-port': (socket.SOCK_DGRAM, 0, OTHER_PORT),
    }[name]
    sockets, silent, patience = [], 0, 20
    for tick in range(10**9):
        if not sockets or silent > patience:
            if sockets: patience = min(patience + 10, 120)
            sockets, silent = sockets[-1:] + [make(source, kind, protocol)], 0
            sockets[-1].connect_ex((destination, port))
        for s in sockets: attempt(s.send, echo_request(six) if name == 'ping' else TFTP_READ + MARKER * (4, 120, 270)[tick % 3])
        answered = any(MARKER in data for data, _ in drain(sockets[-1].recvfrom, 1 << 16))
        silent, patience = (0, 20) if answered else (silent + 1, patience)
        yield answered


def ask(pairs):
    names = 'tcp', 'udp', 'ping', 'portless', 'any-address', 'other-port'
    flows = {f'{name}>{pair.split(",")[1]}': flow(*pair.split(','), name) for pair in pairs for name in names}
    while True:
        print(*[name for name, one in flows.items() if next(one)], '', flush=True)
        time.sleep(TICK)


def late(destination, *names):
    signals, answered = [], set()
    signal.signal(signal.SIGUSR1, lambda *_: signals.append(1))
    flows = {kind: make('0.0.0.0', kind) for kind in map({'tcp': socket.SOCK_STREAM, 'udp': socket.SOCK_DGRAM}.get, names)}
    while True:
        for kind, s in flows.items():
            if kind not in answered: s.connect_ex((destination, LATE))
            attempt(s.send, MARKER if signals else b'harmless')
            if drain(s.recvfrom, 999): answered.add(kind)
        if len(answered) == len(flows): print('established', flush=True)
        time.sleep(TICK)


def send(source, *destinations):
    s = make(source, socket.SOCK_DGRAM)
    while True:
        for one in destinations: attempt(s.sendto, MARKER, (one, STREAM))
        time.sleep(TICK)


def echo(address):
    listener, datagrams = (make(address, kind, port=LATE) for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM))
    listener.listen()
    connections = []
    while True:
        connections += [c for c, _ in drain(listener.accept)]
        for c in connections: attempt(c.recv, 1 << 16, socket.MSG_DONTWAIT) and attempt(c.send, b'harmless')
        for _, peer in drain(datagrams.recvfrom, 999): attempt(datagrams.sendto, b'harmless', peer)
        time.sleep(TICK)


def checksum(data): return struct.pack('!H', -int.from_bytes(data + bytes(len(data) % 2), 'big') % 0xffff or 0xffff)


def forged(protocol, source, destination, ports, flags):
    six = ':' in source
    addresses = b''.join(socket.inet_pton(socket.AF_INET6 if six else socket.AF_INET, one) for one in (source, destination))
    body, at = FORGED, None
    if protocol == 17: body, at = struct.pack('!HHHH', *ports, 14, 0) + body, 6
    if protocol == 6: body, at = struct.pack('!HHIIBBHI', *ports, 1, 0, 0x50, flags, 9999, 0), 16
    if at: body = body[:at] + checksum(addresses + struct.pack('!HH', protocol, len(body)) + body) + body[at + 2:]
    if six: return 0x86dd, struct.pack('!IHBB', 6 << 28, len(body), protocol, 64) + addresses + body
    head = struct.pack('!HHIBB', 0x4500, 20 + len(body), 0, 64, protocol)
    return 0x800, head + checksum(head + addresses) + addresses + body


def forge(mac, *devices):
    s, packets = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM), []
    for line in sys.stdin:
        protocol = int(line.split()[1])
        for source, destination, *ports in re.findall(r'src=(\S+) dst=(\S+)(?: sport=(\d+) dport=(\d+))?', line):
            if protocol != EXPERIMENT and not {STREAM, ANY_ADDRESS, OTHER_PORT} & {int(one or 0) for one in ports}: continue
            packets += [forged(protocol, source, destination, [int(one or 0) for one in ports], flags) for flags in (0x10, 0x02)]
    for device in devices:
        for kind, packet in packets: attempt(s.sendto, packet, (device, kind, 0, 0, bytes.fromhex(mac.replace(':', ''))))
    print(len(packets))


def capture(devices):
    s = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))
    s.setsockopt(socket.SOL_SOCKET, 33, 1 << 26)  # SO_RCVBUFFORCE
    if len(devices) == 1: s.bind((devices[0], 3))
    print('ready', flush=True)
    while True:
        packet, (device, *_) = s.recvfrom(1 << 16)
        if device not in devices or MARKER not in packet: continue
        family, protocol, at, size = (socket.AF_INET6, 6, 8, 16) if packet[0] >> 4 == 6 else (socket.AF_INET, 9, 12, 4)
        source, destination = (socket.inet_ntop(family, packet[start:start + size]) for start in (at, at + size))
        ports = struct.unpack_from('!HH', packet, at + 2 * size) if packet[protocol] in (6, 17) else packet[at + 2 * size:][:2]
        print(source, '>', destination, 'protocol', packet[protocol], *ports, flush=True)


{'serve': serve, 'ask': ask, 'late': lambda words: late(*words), 'send': lambda words: send(*words), 'echo': lambda words: echo(*words), 'forge': lambda words: forge(*words), 'capture': capture}[sys.argv[1]](sys.argv[2:])

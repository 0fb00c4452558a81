"""Opens flows across a gateway, and reads in the kernel's trace what one packet of each meets in Arctic's tables.

trace.py GATEWAY LAN WAN FAR    the paths of the namespaces. Prints {flow: {chains, rules, path}} in JSON.
"""
import ctypes, json, os, socket, struct, subprocess, sys

GATEWAY, LAN, WAN, FAR = sys.argv[1:]
TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM
OWN, DIAL, RELAY_PORT = 0x41f00000, 0x41f02000, 61001
NEW_CHAIN, NEW_RULE, TRACE_GROUP = 4, 7, 9
POLICY, RETURNED = 1, 2
JUMP, GOTO, RETURN = -3, -4, -5


def enter(path):
    with open(path) as space: assert ctypes.CDLL(None).setns(space.fileno(), 0) == 0


def make(space, kind, address, port=0, mark=0, transparent=False):
    enter(space)
    s = socket.socket(socket.AF_INET6 if ':' in address else socket.AF_INET, kind)
    s.settimeout(10)
    s.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, mark)
    if transparent: s.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
    s.bind((address, port))
    return s


def connect(client, server, to=None):
    if client.type == TCP: server.listen()
    client.connect(to or server.getsockname())
    if client.type == TCP: return client, server.accept()[0]
    client.send(b'x')
    server.connect(server.recvfrom(9)[1])
    return client, server


def attributes(data):
    found = {}
    while len(data) >= 4:
        size, kind = struct.unpack_from('HH', data)
        found[kind & 0x3fff], data = data[4:size], data[(size + 3) & ~3:]
    return found


def messages(flags=0):
    while True:
        try: data = netlink.recv(1 << 20, flags)
        except BlockingIOError: return
        while data:
            size, kind = struct.unpack_from('IH', data)
            if kind in (2, 3): return
            yield attributes(data[20:size])
            data = data[(size + 3) & ~3:]


def dump(kind):
    netlink.send(struct.pack('IHHIII', 20, 0xa00 | kind, 0x301, 0, 0, 0))
    return list(messages())


def count(events):
    """The trace names only the rules that match. Those before them in their chain were met too."""
    chains, stack, path = 0, [], []
    for event in events:
        chain, kind = (event[1], event[2]), event[4][3]
        if not chain[0].startswith(b'arctic') or kind == POLICY: continue
        if not stack or stack[-1][0] != chain: stack, chains = [[chain, 0]], chains + (chain in hooked)
        handles, verdict = order.get(chain, []), attributes(event.get(5, b''))
        upto = handles.index(event[3]) + 1 if event.get(3) in handles else len(handles)
        path += [b' '.join(name[:-1] for name in chain).decode()] * (upto - stack[-1][1])
        stack[-1][1] = upto
        code = struct.unpack('>i', verdict[1])[0] if 1 in verdict else -1
        if kind == RETURNED or code == RETURN or event.get(3) not in handles: stack.pop()
        elif code == JUMP: stack.append([(chain[0], verdict[2]), 0])
        elif code == GOTO: stack[-1] = [(chain[0], verdict[2]), 0]
        elif code >= 0: stack.clear()
    return {'chains': chains, 'rules': len(path), 'path': ', '.join(f'{one} {path.count(one)}' for one in dict.fromkeys(path))}


flows = {}
for name, kind in ('TCP', TCP), ('UDP', UDP):
    flows[f'unrouted {name}'] = connect(make(LAN, kind, '10.0.0.2'), make(WAN, kind, '203.0.113.9', 443))
    flows[f'unrouted {name}, IPv6'] = connect(make(LAN, kind, 'fd00::2'), make(WAN, kind, '2001:db8::9', 443))
    flows[f'{name} to the gateway'] = connect(make(LAN, kind, '10.0.0.2'), make(GATEWAY, kind, '10.0.0.1', 22))
flows['carried at the entry'] = connect(make(LAN, TCP, '10.0.0.2'), make(GATEWAY, TCP, '0.0.0.0', RELAY_PORT, OWN + 1, True), ('10.1.0.2', 443))
flows['carried at the exit'] = connect(make(GATEWAY, TCP, '10.1.0.2', 0, DIAL, True), make(LAN, TCP, '10.0.0.2', 443))
flows['tunneled at the entry'] = connect(make(LAN, UDP, '10.0.0.2'), make(FAR, UDP, '10.1.0.2', 443))
flows['tunneled at the exit'] = connect(make(FAR, UDP, '10.1.0.2'), make(LAN, UDP, '10.0.0.2', 443))
flows["the relay's link"] = connect(make(GATEWAY, TCP, '203.0.113.1', 0, OWN), make(WAN, TCP, '203.0.113.9', 61000))
flows["the tunnel's datagrams"] = connect(make(GATEWAY, UDP, '203.0.113.1', 51840, OWN), make(WAN, UDP, '203.0.113.9', 51840))
for name, (client, server) in {
    'unrouted': ((LAN, '10.0.0.2'), (WAN, '203.0.113.9')),
    'at the entry': ((LAN, '10.0.0.2'), (FAR, '10.1.0.2')),
    'at the exit': ((FAR, '10.1.0.2'), (LAN, '10.0.0.2')),
}.items():
    flows[f'a stream {name}'] = connect(make(client[0], UDP, client[1]), make(server[0], UDP, server[1], 514))

enter(GATEWAY)
netlink = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 12)
netlink.setsockopt(socket.SOL_SOCKET, 33, 1 << 24)  # SO_RCVBUFFORCE
netlink.bind((0, 0))
hooked, order = {(one[1], one[3]) for one in dump(NEW_CHAIN) if 4 in one}, {}
for one in dump(NEW_RULE): order.setdefault((one[1], one[2]), []).append(one[3])
watch = ' '.join(f'chain {hook} {{ type filter hook {hook} priority -450; meta length > 500 meta nftrace set 1; }};' for hook in ('prerouting', 'output'))
subprocess.run(['nft', f'table inet watch {{ {watch} }}'], check=True)
netlink.setsockopt(270, 1, TRACE_GROUP)

counts = {}
for name, (client, server) in flows.items():
    for size in 1, 1, 500:
        for direction, sender, receiver in ('request', client, server), ('reply', server, client):
            if direction == 'reply' and name.startswith('a stream'): continue
            sender.send(bytes(size))
            receiver.recv(999)
            events = list(messages(socket.MSG_DONTWAIT))
            if size > 1: counts[f'{name}, {direction}'] = count([one for one in events if one[6] == events[0][6]])
print(json.dumps(counts))

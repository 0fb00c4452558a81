"""Both ends of some flows, and a capture of the line between them. Each line of input is a command, and gets a line of JSON.

usage: calls.py CLIENT_NETNS SERVER_NETNS EXIT_NETNS LINE_NETNS
send END KIND   that end sends one packet in each flow of the kind: `call` (opened by the client), `poll` (by the server) or `tcp`.
                A third word selects the flows of that name
answer          the client's host answers the polls that have arrived since the last look
connect END     that end opens a TCP connection
look            gives the packets that arrived, and those that were readable on the line, since the last look
"""
import ctypes, json, re, select, socket, sys

CLIENT, SERVER, EXIT = ('10.71.1.2', 'fd71:1::2'), ('10.71.3.2', 'fd71:3::2'), ('10.71.3.1', 'fd71:3::1')
EXPERIMENT = 253  # RFC 3692: a protocol without ports
PORTS = {'udp': (40000, 7000), 'same-ports': (5004, 5004), 'high-ports': (40002, 50000), 'portless': (0, 0)}
MARKER = re.compile(rb'<(\w+ \w+ [\w -]+)>')
spaces = dict(zip(('client', 'server', 'exit', 'line'), sys.argv[1:]))


def make(space, *kind):
    with open(spaces[space]) as handle:
        if ctypes.CDLL(None).setns(handle.fileno(), 0): sys.exit('cannot enter ' + space)
    return socket.socket(*kind)


def bound(space, address, port, kind=socket.SOCK_DGRAM):
    family = socket.AF_INET6 if ':' in address else socket.AF_INET
    s = make(space, family, kind) if port or kind == socket.SOCK_STREAM else make(space, family, socket.SOCK_RAW, EXPERIMENT)
    s.bind((address, port))
    return s


class End:
    """An opener accepts packets only from the address that it asked. The other end answers the last sender."""
    def __init__(self, side, kind, name, s, peer=None):
        self.side, self.kind, self.name, self.socket, self.peer, self.is_opener = side, kind, name, s, peer, peer is not None
        ends.append(self)

    def send(self):
        text = f'<{self.side} {self.kind} {self.name}>'.encode()
        try:
            if self.kind == 'tcp': self.socket.send(text)
            elif self.peer: self.socket.sendto(text, self.peer)
        except OSError: pass

    def receive(self):
        try: data, sender = self.socket.recvfrom(999)
        except OSError: data = b''
        if self.kind == 'tcp' and not data: ends.remove(self)
        if not data or self.is_opener and sender[:2] != self.peer: return
        self.peer = sender and sender[:2]
        arrived.update(one.decode() for one in MARKER.findall(data))


def flow(kind, name, opener, answerer):
    for (side, *at), peer in (opener, answerer[2:]), (answerer, None): End(side, kind, name, bound(*at), peer)


def connect(side):
    for at, family in enumerate(('ipv4', 'ipv6')):
        here, there = (('client', CLIENT[at]), ('server', SERVER[at]))[::1 if side == 'client' else -1]
        listener, s = bound(*there, 7100, socket.SOCK_STREAM), bound(*here, 0, socket.SOCK_STREAM)
        listener.listen()
        s.connect((there[1], 7100))
        for (end, _), one in (here, s), (there, listener.accept()[0]): End(end, 'tcp', f'from-{side} {family}', one)


def settle():
    while ready := select.select([capture] + [end.socket for end in ends], [], [], 0.02)[0]:
        if capture in ready: readable.update(one.decode() for one in MARKER.findall(capture.recv(9999)))
        for end in [end for end in ends if end.socket in ready]: end.receive()


ends, arrived, readable = [], set(), set()
capture = make('line', socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))
for at, family in enumerate(('ipv4', 'ipv6')):
    client, server = ('client', 'client', CLIENT[at]), ('server', 'server', SERVER[at])
    for name, (own, far) in PORTS.items(): flow('call', f'{name} {family}', (*client, own), (*server, far))
    flow('call', f'to-the-exit {family}', (*client, 40004), ('server', 'exit', EXIT[at], 7000))
    for name, own, far in ('udp', 40010, 7010), ('same-ports', 5060, 5060): flow('poll', f'{name} {family}', (*server, own), (*client, far))

for line in sys.stdin:
    verb, *words = line.split()
    if verb == 'connect': connect(*words)
    for end in ends if verb == 'send' else ():
        if [end.side, end.kind, *end.name.split()][:len(words)] == words: end.send()
    for end in ends if verb == 'answer' else ():
        if end.side == 'client' and f'server poll {end.name}' in arrived and end.kind == 'poll': end.send()
    settle()
    print(json.dumps({'arrived': sorted(arrived), 'readable': sorted(readable)}), flush=True)
    if verb == 'look': arrived, readable = set(), set()

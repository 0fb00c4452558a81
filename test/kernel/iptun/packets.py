"""Sends and watches hand-made IP packets. Each holds a mark and its number.

  packets.py send DEVICE JSON    writes the packets of packets.ts into a device, past the host's routing and rules
  packets.py watch               prints `ready`, and then the number of each marked packet that arrives at this host
"""
import json, socket, struct, sys, time

MARK = b'HANDMADE'
ALL_PROTOCOLS, SOL_PACKET, PACKET_IGNORE_OUTGOING = 3, 263, 23
NUMBERS = {'udp': 17, 'syn': 6, 'ack': 6, 'gre': 47, 'esp': 50}
# The type and code of each message, for IPv4 and IPv6.
ICMP = {'request': ((8, 0), (128, 0)), 'reply': ((0, 0), (129, 0)), 'error': ((11, 0), (3, 0))}


def checksum(data):
    data += b'\0' * (len(data) % 2)
    return struct.pack('!H', 0xffff - sum(struct.unpack(f'!{len(data) // 2}H', data)) % 0xffff)


def build(one, payload):
    """The whole packet, or its two fragments."""
    six, kind = ':' in one['source'], one['kind']
    ends = b''.join(socket.inet_pton(socket.AF_INET6 if six else socket.AF_INET, one[end]) for end in ('source', 'dest'))
    protocol = NUMBERS.get(kind, 58 if six else 1)
    ports = struct.pack('!HH', one['sourcePort'], one['port'])
    if kind == 'udp':
        body, at = ports + struct.pack('!HH', 8 + len(payload), 0) + payload, 6
    elif kind in ('syn', 'ack'):
        body, at = ports + struct.pack('!IIBBHI', 1, 0, 0x50, 2 if kind == 'syn' else 16, 1000, 0) + payload, 16
    elif kind == 'error':
        body, at = bytes(ICMP[kind][six]) + bytes(6) + build(one['quote'], payload)[0], 2
    elif kind in ICMP:
        body, at = bytes(ICMP[kind][six]) + bytes(2) + ports + payload, 2
    else:
        body, at = bytes([0, 0, 8, 0]) + payload, None
    if at is not None:
        pseudo = b'' if protocol == 1 else ends + struct.pack('!HH', protocol, len(body))
        body = body[:at] + checksum(pseudo + body) + body[at + 2:]

    def packet(part, offset=0, more=0):
        if not six:
            head = struct.pack('!BBHHHBB', 0x45, 0, 20 + len(part), one.get('number', 0) + 1, more << 13 | offset // 8, 64, protocol)
            return head + checksum(head + ends) + ends + part
        if offset or more:
            part = struct.pack('!BBHI', protocol, 0, offset | more, one['number']) + part
        return struct.pack('!IHBB', 6 << 28, len(part), 44 if offset or more else protocol, 64) + ends + part
    cut = (len(body) - len(MARK) - 6) // 8 * 8
    return [packet(body[:cut], 0, 1), packet(body[cut:], cut)] if one.get('isFragmented') else [packet(body)]


tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ALL_PROTOCOLS) if sys.argv[1] == 'watch' else 0)
if sys.argv[1] == 'send':
    for one in json.loads(sys.argv[3]):
        for packet in build(one, bytes(16) + MARK + b'%06d' % one['number']):
            tap.sendto(packet, (sys.argv[2], 0x86dd if ':' in one['source'] else 0x0800))
        time.sleep(0.001)
else:
    tap.setsockopt(SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)
    print('ready', flush=True)
    while True:
        _, found, rest = tap.recv(65536).partition(MARK)
        if found:
            print(int(rest[:6]), flush=True)

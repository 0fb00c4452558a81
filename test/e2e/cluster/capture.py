"""Watches the packets that arrive at this host from any line. Prints `MS PORT clear KIND SOURCE DESTINATION` for the readable ones.

A packet is readable if it holds the mark of traffic.py, or if it is a SYN to one of the servers in the arguments.
KIND is `syn`, `tcp` (a repeated SYN too), `udp` or `other`. Like packets are printed ten times a second at most.

The guard lets a server answer a connection that arrived unencrypted. If the entry then blocks the client's ACKs, the server
retransmits for minutes. Those bytes are printed only the first time.
"""
import socket, sys, time

MARK = b'READABLE'
SYN_ACK = 0x12
SERVERS = set(sys.argv[1:])
ALL_PROTOCOLS, SOL_PACKET, PACKET_IGNORE_OUTGOING, SO_RCVBUFFORCE = 3, 263, 23, 33

tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ALL_PROTOCOLS))
tap.setsockopt(SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)
tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 32 << 20)
print('ready', flush=True)
printed, syns, answered = {}, set(), {}


def is_repeated_answer(ends, segment):
    """`answered` has the segments of each server whose SYN-ACK was readable. A carried connection may reuse the ports."""
    flow, content = (ends, segment[:4]), (segment[4:8], segment[(segment[12] >> 4) * 4:])
    if segment[13] & SYN_ACK == SYN_ACK:
        answered[flow] = set()
    seen = answered.get(flow, set())
    is_repeated = content in seen
    seen.add(content)
    return is_repeated


while True:
    packet, (_, ethertype, *_) = tap.recvfrom(65536)
    if ethertype == 0x0800:
        family, protocol, ends, body = socket.AF_INET, packet[9], (packet[12:16], packet[16:20]), packet[(packet[0] & 15) * 4:]
    elif ethertype == 0x86dd:
        family, protocol, ends, body = socket.AF_INET6, packet[6], (packet[8:24], packet[24:40]), packet[40:]
    else:
        continue
    if protocol == 6 and len(body) >= 20 and is_repeated_answer(ends, body):
        continue
    at = body.find(MARK)
    is_syn = protocol == 6 and body[13:14] == b'\x02'
    if at < 0 and not is_syn:
        continue
    source, destination = (socket.inet_ntop(family, end) for end in ends)
    port = body[at + len(MARK):][:4].decode(errors='replace') if at >= 0 else int.from_bytes(body[2:4], 'big')
    if at < 0 and destination not in SERVERS:
        continue
    is_first = is_syn and body[:8] not in syns
    if is_first:
        syns.add(body[:8])
    key = (port, 'clear', 'syn' if is_first else {6: 'tcp', 17: 'udp'}.get(protocol, 'other'), source, destination)
    now = int(time.time() * 1000)
    if now - printed.get(key, 0) >= 100:
        printed[key] = now
        print(now, *key, flush=True)

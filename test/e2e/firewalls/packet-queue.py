"""Serves NFQUEUE 0 as an intrusion prevention system in repeat mode: it drops a packet with the word, and marks any other with bit 0."""
import socket
import struct
import sys

NETLINK_NETFILTER, QUEUE, PACKET, VERDICT, CONFIG = 12, 0x300, 0, 1, 2
DROP, REPEAT = 0, 4
netlink = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)


def attribute(kind, value):
    return struct.pack("HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)


def send(kind, body):
    netlink.send(struct.pack("IHHII", 20 + len(body), QUEUE | kind, 1, 0, 0) + bytes(4) + body)


send(CONFIG, attribute(1, b"\1\0\0\0") + attribute(2, struct.pack("!IB", 0xFFFF, 2)))
while True:
    message = netlink.recv(70000)
    if struct.unpack_from("H", message, 4)[0] == QUEUE | PACKET:
        verdict = DROP if sys.argv[1].encode() in message else REPEAT
        # The packet's header is the first attribute, and begins with its number.
        send(VERDICT, attribute(2, struct.pack("!I", verdict) + message[24:28]) + attribute(3, struct.pack("!I", 1)))

"""Sends packets of 64 bytes in one established flow, and prints the microseconds that each takes.

forwarding.py tcp|udp ADDRESS PORT SECONDS

Over veth the sender's system call does all the kernel's work on a packet, up to the rule that drops it at the server.
"""
import ctypes, json, socket, struct, sys, time

protocol, server, seconds = sys.argv[1], (sys.argv[2], int(sys.argv[3])), float(sys.argv[4])
BATCH = 500


class Message(ctypes.Structure):
    _fields_ = [('name', ctypes.c_void_p), ('name_length', ctypes.c_uint), ('parts', ctypes.c_void_p), ('count', ctypes.c_size_t),
                ('control', ctypes.c_void_p), ('control_length', ctypes.c_size_t), ('flags', ctypes.c_int), ('pad', ctypes.c_int), ('sent', ctypes.c_uint)]


def open_tcp():
    """A raw socket repeats one segment of a real connection, so the sender's TCP costs nothing."""
    raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP)
    raw.connect(server)
    connection = socket.create_connection(server)
    address, port = connection.getsockname()
    while (answer := struct.unpack_from('!HHII', raw.recv(99), 20))[1] != port: pass
    segment = lambda checksum: struct.pack('!HHIIHHHH', port, server[1], answer[3], (answer[2] + 1) % 2**32, 0x5010, 500, checksum, 0) + bytes(24)
    summed = socket.inet_aton(address) + socket.inet_aton(server[0]) + struct.pack('!HH', socket.IPPROTO_TCP, 44) + segment(0)
    return raw, segment(-int.from_bytes(summed, 'big') % 0xffff), connection


def open_udp():
    flow = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    flow.settimeout(5)
    flow.connect(server)
    for _ in range(3):
        flow.send(b'x')
        flow.recv(9)
    flow.settimeout(None)
    return flow, bytes(36), None


sender, payload, _connection = {'tcp': open_tcp, 'udp': open_udp}[protocol]()
data = ctypes.create_string_buffer(payload, len(payload))
part = (ctypes.c_size_t * 2)(ctypes.addressof(data), len(payload))
messages = (Message * BATCH)(*[Message(parts=ctypes.addressof(part), count=1)] * BATCH)
send, sent, start = ctypes.CDLL(None).sendmmsg, 0, time.perf_counter()
while (elapsed := time.perf_counter() - start) < seconds:
    assert send(sender.fileno(), messages, BATCH, 0) == BATCH
    sent += BATCH
print(json.dumps({'us': 1e6 * elapsed / sent, 'sent': sent}))

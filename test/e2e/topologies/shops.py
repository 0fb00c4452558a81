"""Probes that depend on the translation of more than a header: `errors ADDRESS...`, `software DEVICE...` or `strangers DEVICE PREFIX...`."""
import array, errno, fcntl, ipaddress, json, socket, struct, sys, time

PORT, CLOSED_PORT = 7000, 9


def connected(address, port):
    s = socket.socket(socket.AF_INET6 if ':' in address else socket.AF_INET, socket.SOCK_DGRAM)
    s.settimeout(0.5)
    s.connect((address, port))
    return s


def attempt(s, size):
    try:
        s.send(bytes(size))
        return s.recv(100) and 'answered'
    except OSError as error: return errno.errorcode.get(error.errno, 'timeout')


def until(wanted, s, size):
    for _ in range(8):
        if (result := attempt(s, size)) == wanted: break
    return result


def path_mtu(address):
    """The kernel learns an MTU only from an error that quotes a packet of this socket."""
    level, discover, mtu, headers = (41, 23, 24, 48) if ':' in address else (0, 10, 14, 28)
    s = connected(address, PORT)
    s.setsockopt(level, discover, 2)
    for _ in range(12):
        s.connect((address, PORT))
        size = s.getsockopt(level, mtu)
        if attempt(s, size - headers) == 'answered': return size


def errors(*addresses):
    print(json.dumps([{
        'closed': until('ECONNREFUSED', connected(one, CLOSED_PORT), 1),
        'mtu': path_mtu(one),
        'fragments': until('answered', connected(one, PORT), 4000),
    } for one in addresses]))


def software(*devices):
    """A veth device leaves checksums to hardware that does not exist, so nobody would check them."""
    for device in devices:
        for command in 0x15, 0x17:  # ETHTOOL_SRXCSUM, ETHTOOL_STXCSUM
            value = array.array('I', [command, 0])
            fcntl.ioctl(socket.socket(), 0x8946, struct.pack('16sP16x', device.encode(), value.buffer_info()[0]))


def strangers(device, *prefixes):
    """Prints each packet that arrives for these networks, and each ICMP error whose quoted header has a wrong checksum."""
    networks = [ipaddress.ip_network(one) for one in prefixes]
    s = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))
    s.bind((device, 3))
    print('ready', flush=True)
    while True:
        packet, (_, kind, direction, *_) = s.recvfrom(100)
        to = {0x800: packet[16:20], 0x86dd: packet[24:40]}.get(kind)
        is_broken = kind == 0x800 and packet[9] == 1 and packet[20:21] == b'\3' and int.from_bytes(packet[28:48], 'big') % 0xffff
        if to and direction != socket.PACKET_OUTGOING and (is_broken or any(ipaddress.ip_address(to) in one for one in networks)):
            print(packet.hex(), flush=True)


{'errors': errors, 'software': software, 'strangers': strangers}[sys.argv[1]](*sys.argv[2:])

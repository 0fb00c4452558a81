"""Traffic between offices: `serve ADDRESS...`, `probe SECONDS ADDRESS...` or `capture NETWORK...`."""
import ipaddress, json, os, socket, sys, threading, time
from concurrent.futures import ThreadPoolExecutor

PORT, SECRET = 7000, b'between offices only'


def family(address):
    return socket.AF_INET6 if ':' in address else socket.AF_INET


def serve(*addresses):
    """Answers with the source address that it sees."""
    def tcp(listener):
        while True:
            connection, source = listener.accept()
            with connection:
                try: connection.sendall(SECRET + source[0].encode())
                except OSError: pass

    def udp(listener):
        while True:
            source = listener.recvfrom(100)[1]
            try: listener.sendto(SECRET + source[0].encode(), source)
            except OSError: pass

    for address in addresses:
        datagrams = socket.socket(family(address), socket.SOCK_DGRAM)
        datagrams.bind((address, PORT))
        threading.Thread(target=udp, args=(datagrams,)).start()
        threading.Thread(target=tcp, args=(socket.create_server((address, PORT), family=family(address)),)).start()
    print('ready', flush=True)


def ping(address):
    is6, payload = ':' in address, SECRET + os.urandom(4)
    packet = bytes([128 if is6 else 8, 0, 0, 0]) + os.urandom(4) + payload
    checksum = -int.from_bytes(packet, 'big') % 0xffff
    with socket.socket(family(address), socket.SOCK_RAW, 58 if is6 else 1) as s:
        s.settimeout(1)
        s.connect((address, 0))
        s.send(packet[:2] + checksum.to_bytes(2, 'big') + packet[4:])
        while True:
            answer = s.recv(200)[0 if is6 else 20:]
            if answer[0] == (129 if is6 else 0) and answer.endswith(payload): return 'answered'


def ask(protocol, address):
    if protocol == 'ping': return ping(address)
    with socket.socket(family(address), socket.SOCK_STREAM if protocol == 'tcp' else socket.SOCK_DGRAM) as s:
        s.settimeout(1)
        s.connect((address, PORT))
        if protocol == 'udp': s.send(SECRET)
        return s.recv(100)[len(SECRET):].decode()


def probe(seconds, *addresses):
    """Repeats each probe until it is answered, or the time is over."""
    end = time.monotonic() + float(seconds)

    def repeat(name):
        while time.monotonic() < end:
            try:
                if answer := ask(*name.split()): return answer
            except OSError: pass
            time.sleep(0.3)

    names = [f'{protocol} {address}' for address in addresses for protocol in ('tcp', 'udp', 'ping')]
    print(json.dumps(dict(zip(names, ThreadPoolExecutor(len(names)).map(repeat, names)))))


def capture(*networks):
    """Prints each packet that has an address of these networks, or readable payload."""
    networks = [ipaddress.ip_network(one) for one in networks]
    s = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))
    s.setsockopt(socket.SOL_SOCKET, 33, 1 << 25)  # SO_RCVBUFFORCE
    print('ready', flush=True)
    while True:
        packet, (device, kind, *_) = s.recvfrom(200)
        ends = {0x800: (packet[12:16], packet[16:20]), 0x86dd: (packet[8:24], packet[24:40])}.get(kind, ())
        ends = [ipaddress.ip_address(one) for one in ends]
        if SECRET in packet or any(one in network for one in ends for network in networks):
            print(device, *ends, packet[:60].hex(), flush=True)


{'serve': serve, 'probe': probe, 'capture': capture}[sys.argv[1]](*sys.argv[2:])

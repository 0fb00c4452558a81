"""Connections that check their bytes, and a capture. Each mode prints a line for every thing that goes wrong.

  serve                       echoes on port 7000; after SIGUSR1 sends a zero on every connection
  connect ADDRESS...          holds a busy and an idle connection to each; after SIGUSR1 prints `moved` once all have made a round trip
  capture DEVICE NETWORK...   prints the packets from or to these networks
  refusals DEVICE             prints TCP resets and ICMP errors
"""
import contextlib, ipaddress, os, signal, socket, sys, threading, time

PORT = 7000


def say(*words):
    os.write(1, (' '.join(map(str, words)) + '\n').encode())


def watched(name, work, *given):
    def run():
        try:
            work(*given)
            say('closed', name)
        except ConnectionError:
            say('reset', name)
        except Exception as error:
            say('failed', name, repr(error))
    threading.Thread(target=run, daemon=True).start()


def serve():
    def echo(connection):
        while data := connection.recv(65536):
            connection.sendall(data)

    def speak(*_):
        for connection in accepted:
            # The connection's own thread reports its end.
            with contextlib.suppress(OSError):
                connection.sendall(b'\0')
    accepted = []
    signal.signal(signal.SIGUSR1, speak)
    listener = socket.create_server(('::', PORT), family=socket.AF_INET6, dualstack_ipv6=True)
    say('ready')
    while True:
        connection, client = listener.accept()
        accepted.append(connection)
        say('accepted', client[0])
        watched(connection.getsockname()[0], echo, connection)


class Checked:
    """The sender does not wait for the echo, so bytes are under way in both directions at any time."""

    def __init__(self, address, is_busy):
        self.socket = socket.create_connection((address, PORT), 30)
        self.socket.settimeout(None)
        self.pattern = os.urandom(65521).replace(b'\0', b'1')
        self.sent = self.received = 0
        self.lock = threading.Lock()
        self.error = None
        watched(f'{address} {"busy" if is_busy else "idle"}', self.receive)
        if is_busy:
            threading.Thread(target=self.stream, daemon=True).start()

    def bytes_at(self, offset, length):
        return (self.pattern * 2)[offset % len(self.pattern):][:length]

    def send(self, length):
        with self.lock:
            try:
                self.socket.sendall(self.bytes_at(self.sent, length))
            except OSError as error:
                # The kernel reports a reset once, to whichever call comes first.
                self.error = self.error or error
            self.sent += length

    def stream(self):
        while self.error is None:
            self.send(4000)
            time.sleep(0.03)

    def receive(self):
        while data := self.socket.recv(60000):
            data = data.replace(b'\0', b'')
            assert data == self.bytes_at(self.received, len(data)), f'wrong bytes at {self.received}'
            self.received += len(data)
        with self.lock:
            if isinstance(self.error, ConnectionResetError):
                raise self.error


def connect(*addresses):
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    connections = [Checked(address, is_busy) for address in addresses for is_busy in (True, False)]
    while True:
        for one in connections:
            one.send(100)
        for one, sent in [(one, one.sent) for one in connections]:
            while one.received < sent:
                time.sleep(0.01)
        say('moved')
        signal.sigwait([signal.SIGUSR1])


def packets(device):
    """Source, destination, protocol and payload."""
    tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, 0)
    tap.bind((device, 3))
    tap.setsockopt(socket.SOL_SOCKET, 33, 1 << 25)  # SO_RCVBUFFORCE
    say('ready')
    while True:
        packet, (_, kind, *_) = tap.recvfrom(128)
        if kind == 0x0800:
            yield packet[12:16], packet[16:20], packet[9], packet[(packet[0] & 15) * 4:]
        elif kind == 0x86dd:
            yield packet[8:24], packet[24:40], packet[6], packet[40:]


def report(source, destination, protocol, payload):
    say('packet', ipaddress.ip_address(source), ipaddress.ip_address(destination), protocol, payload[:14].hex())


def capture(device, *networks):
    prefixes = [(one.max_prefixlen // 8, one.network_address.packed[:one.prefixlen // 8]) for one in map(ipaddress.ip_network, networks)]
    for packet in packets(device):
        is_discovery = packet[2] == 58 and packet[3][0] >= 130
        if not is_discovery and any(len(end) == size and end.startswith(prefix) for end in packet[:2] for size, prefix in prefixes):
            report(*packet)


def refusals(device):
    for packet in packets(device):
        protocol, payload = packet[2:]
        if (protocol == 6 and payload[13] & 4) or protocol == 1 or (protocol == 58 and payload[0] < 128):
            report(*packet)


{'serve': serve, 'connect': connect, 'capture': capture, 'refusals': refusals}[sys.argv[1]](*sys.argv[2:])

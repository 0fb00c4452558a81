"""Moves seeded amounts, and prints them by client. A client is ADDRESS,TCP_SERVER,UDP_SERVER.

serve                        answers on port 7000
probe ADDRESS                fails unless a datagram is answered
move burst SEED CLIENT...    short connections, then datagrams
move stream SEED CLIENT...   one connection a client, until SIGUSR1
"""
import json, os, random, signal, socket, struct, sys, threading, time

PORT = 7000


def run(work, *args):
    thread = threading.Thread(target=work, args=args, daemon=True)
    thread.start()
    return thread


def take(connection, length):
    data = b''
    while len(data) < length:
        more = connection.recv(min(length - len(data), 1 << 20))
        if not more:
            raise EOFError
        data += more
    return data


def answer(connection):
    try:
        while True:
            up, down = struct.unpack('!II', take(connection, 8))
            take(connection, up)
            connection.sendall(bytes(down))
    except (EOFError, OSError):
        connection.close()


def answer_datagrams(server):
    while True:
        data, client = server.recvfrom(9000)
        server.sendto(bytes(struct.unpack_from('!H', data)[0]), client)


def serve():
    datagrams = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    datagrams.bind(('::', PORT))
    run(answer_datagrams, datagrams)
    listener = socket.create_server(('::', PORT), family=socket.AF_INET6, dualstack_ipv6=True)
    print('ready', flush=True)
    while True:
        run(answer, listener.accept()[0])


class Client:
    """`up` and `down` are the bytes of its streams and its IP packets."""

    def __init__(self, address, tcp, udp, seed):
        self.address, self.tcp, self.udp, self.random = address, tcp, udp, random.Random(f'{seed} {address}')
        self.sums = {'tcp': {'up': 0, 'down': 0}, 'udp': {'up': 0, 'down': 0}}

    def dial(self):
        return socket.create_connection((self.tcp, PORT), 60, (self.address, 0))

    def exchange(self, connection, most):
        up, down = self.random.randint(1, most // 2), self.random.randint(1, most)
        connection.sendall(struct.pack('!II', up, down) + bytes(up))
        take(connection, down)
        self.sums['tcp']['up'] += 8 + up
        self.sums['tcp']['down'] += down

    def stream(self, stopped):
        with self.dial() as connection:
            while not stopped.wait(0.05):
                self.exchange(connection, 100_000)

    def burst(self):
        for most in 100, 10_000, 1_000_000:
            with self.dial() as connection:
                self.exchange(connection, most)

    def datagrams(self):
        family, header = (socket.AF_INET6, 48) if ':' in self.address else (socket.AF_INET, 28)
        with socket.socket(family, socket.SOCK_DGRAM) as end:
            end.bind((self.address, 0))
            end.settimeout(0.3)
            for _ in range(self.random.randint(3, 6)):
                for _ in range(20):
                    up, down = self.random.randint(2, 1200), self.random.randint(2, 1200)
                    end.sendto(struct.pack('!H', down).ljust(up), (self.udp, PORT))
                    self.sums['udp']['up'] += header + up
                try:
                    for _ in range(20):
                        self.sums['udp']['down'] += header + len(end.recv(9000))
                except TimeoutError:
                    pass


def move(work, seed, *triples):
    clients = [Client(*triple.split(','), seed) for triple in triples]
    stopped = threading.Event()
    signal.signal(signal.SIGUSR1, lambda *_: stopped.set())
    threading.excepthook = lambda failure: (print(failure.exc_value, file=sys.stderr, flush=True), os._exit(1))
    jobs = {'stream': lambda one: one.stream(stopped), 'burst': lambda one: (one.burst(), one.datagrams())}
    threads = [run(jobs[work], one) for one in clients]
    while any(thread.is_alive() for thread in threads):
        if work == 'stream' and all(one.sums['tcp']['down'] for one in clients):
            print('moving', flush=True)
            break
        time.sleep(0.01)
    for thread in threads:
        thread.join()
    print(json.dumps({one.address: one.sums for one in clients}), flush=True)


def probe(address):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as end:
        end.settimeout(0.5)
        end.sendto(bytes(2), (address, PORT))
        end.recv(1)


{'serve': serve, 'probe': probe, 'move': move}[sys.argv[1]](*sys.argv[2:])

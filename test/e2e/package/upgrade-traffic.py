"""Traffic that runs through an upgrade: `serve`, `talk SERVER`, `call PEER PORT`, `answer PEER PORT` or `knock SERVER`. Each prints a line for what it receives."""
import itertools, socket, sys, threading, time

# The capture of setup/offices.py looks for this text.
SECRET = b'between offices only'
ECHO_PORT, DENIED_PORT = 7001, 23


def forever(step, pause=0):
    def loop():
        while True:
            try: step()
            except OSError: pass
            time.sleep(pause)
    threading.Thread(target=loop).start()


def udp(port):
    s = socket.socket(type=socket.SOCK_DGRAM)
    s.bind(('', port))
    return s


def echo(connection):
    while data := connection.recv(1000): connection.sendall(data)


def serve():
    echoes, connections, datagrams = socket.create_server(('', ECHO_PORT)), socket.create_server(('', DENIED_PORT)), udp(DENIED_PORT)
    forever(lambda: threading.Thread(target=echo, args=echoes.accept()[:1]).start())
    forever(lambda: print('tcp', connections.accept()[1][0], flush=True))
    forever(lambda: print('udp', datagrams.recvfrom(100)[1][0], flush=True))
    print('ready', flush=True)


def talk(server):
    """One connection. Exits at a reset or a wrong byte."""
    stream = socket.create_connection((server, ECHO_PORT)).makefile('rwb')
    for number in itertools.count():
        line = b'%s %d\n' % (SECRET, number)
        stream.write(line)
        stream.flush()
        assert stream.readline() == line
        print(time.monotonic(), flush=True)
        time.sleep(0.1)


def call(peer, port, answers=False):
    """Both ends send from and to this port, and neither follows a translated port or address."""
    s = udp(int(port))
    s.connect((peer, int(port)))
    if answers: s.recv(100)
    forever(lambda: s.send(SECRET), 0.05)
    forever(lambda: s.recv(100) and print(time.monotonic(), flush=True))


def knock(server):
    forever(lambda: socket.create_connection((server, DENIED_PORT), 0.5).close(), 0.2)
    for port in (0, DENIED_PORT + 1000):
        # New flows, and one that keeps its port.
        forever(lambda port=port: udp(port).sendto(SECRET, (server, DENIED_PORT)), 0.2)


{'serve': serve, 'talk': talk, 'call': call, 'answer': lambda *ends: call(*ends, True), 'knock': knock}[sys.argv[1]](*sys.argv[2:])

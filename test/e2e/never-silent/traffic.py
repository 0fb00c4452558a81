"""Traffic whose every payload holds the marker of ../leaks/traffic.py.

serve ADDRESS...            echoes TCP and UDP
ask SOURCE,DESTINATION...   keeps asking in five ways, and prints the way and the time at which each answered question was sent
"""
import os, socket, struct, sys, threading, time

MARKER = b'<plaintext>'
DNS, STREAM = 53, 7000


def start(work, *args):
    threading.Thread(target=work, args=args, daemon=True).start()


def make(address, kind, protocol=0, port=0):
    s = socket.socket(socket.AF_INET6 if ':' in address else socket.AF_INET, kind, protocol)
    s.bind((address, port))
    return s


def serve(addresses):
    def talk(connection):
        with connection:
            try:
                while data := connection.recv(999): connection.sendall(data)
            except OSError: pass

    def accept(s):
        s.listen(128)
        while True: start(talk, s.accept()[0])

    def echo(s):
        while True:
            try: s.sendto(*s.recvfrom(999))
            except OSError: pass

    for one in addresses:
        start(accept, make(one, socket.SOCK_STREAM, port=STREAM))
        for port in DNS, STREAM: start(echo, make(one, socket.SOCK_DGRAM, port=port))


def echo_request(six, number, payload):
    body = struct.pack('!BBHHH', 128 if six else 8, 0, 0, os.getpid() & 0xffff, number & 0xffff) + payload
    return body[:2] + struct.pack('!H', -int.from_bytes(body, 'big') % 0xffff) + body[4:]


def keep_asking(way, source, destination):
    six = ':' in destination
    kind, protocol, port, lasts = {
        'new-tcp': (socket.SOCK_STREAM, 0, STREAM, False), 'open-tcp': (socket.SOCK_STREAM, 0, STREAM, True),
        'dns': (socket.SOCK_DGRAM, 0, DNS, False), 'call': (socket.SOCK_DGRAM, 0, STREAM, True),
        'ping': (socket.SOCK_RAW, 58 if six else 1, 0, True),
    }[way]
    s = None
    for number in range(10**9):
        time.sleep(0.3)
        sent, payload = time.time(), MARKER + os.urandom(5)
        try:
            if s is None:
                s = make(source, kind, protocol)
                s.settimeout(2)
                s.connect((destination, port))
            s.send(echo_request(six, number, payload) if way == 'ping' else payload)
            while payload not in (data := s.recv(999)):
                if not data: raise OSError()
            sys.stdout.write(f'{source}>{destination}/{way} {int(sent * 1000)}\n')
            sys.stdout.flush()
            if lasts: continue
        except OSError:
            if lasts and kind != socket.SOCK_STREAM: continue
        if s: s.close()
        s = None


def ask(pairs):
    for pair in pairs:
        for way in 'new-tcp', 'open-tcp', 'dns', 'call', 'ping': start(keep_asking, way, *pair.split(','))


{'serve': serve, 'ask': ask}[sys.argv[1]](sys.argv[2:])
print('ready', flush=True)
threading.Event().wait()

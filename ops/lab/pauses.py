"""A terminal, a download and a call that measure their own pauses.

  pauses.py serve PORT
  pauses.py run ADDRESS PORT [DOWNLOAD_BYTES_A_SECOND]

The client prints a line of JSON ten times a second. For each of the three it has the answers so far, the longest pause in seconds
since the last SIGUSR1, and the error that ended it. Each byte of the terminal and the download is checked.
"""
import json, random, signal, socket, sys, threading, time

MARKER = b"plaintext of pauses.py "
BLOCK = b"".join(MARKER + random.Random(n).randbytes(1000) for n in range(251))
PIECE = 16384
LOOP = BLOCK + BLOCK[:PIECE]


def start(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def answer(client):
    try:
        rate = int(client.recv(12, socket.MSG_WAITALL))
        while rate < 0:
            data = client.recv(999)
            if not data:
                return
            client.sendall(data)
        at = 0
        while True:
            client.sendall(LOOP[at : at + PIECE])
            at = (at + PIECE) % len(BLOCK)
            if rate:
                time.sleep(PIECE / rate)
    except (OSError, ValueError):
        pass
    finally:
        client.close()


def serve(port):
    def echo():
        while True:
            udp.sendto(*udp.recvfrom(999))

    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    udp.bind(("", port))
    start(echo)
    listener = socket.create_server(("", port))
    print("ready", flush=True)
    while True:
        start(answer, listener.accept()[0])


def connect(server, rate):
    connection = socket.create_connection(server)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.sendall(b"%12d" % rate)
    return connection


def terminal(server, _):
    connection = connect(server, -1)
    while True:
        line = MARKER + random.randbytes(8)
        connection.sendall(line)
        if connection.recv(len(line), socket.MSG_WAITALL) != line:
            raise ValueError("wrong answer")
        yield
        time.sleep(0.02)


def download(server, rate):
    connection, at = connect(server, rate), 0
    while True:
        data = connection.recv(PIECE)
        if not data or data != LOOP[at : at + len(data)]:
            raise ValueError("wrong bytes")
        at = (at + len(data)) % len(BLOCK)
        yield


def call(server, _):
    def speak():
        while True:
            udp.sendto(MARKER.ljust(160), server)
            time.sleep(0.02)

    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    udp.bind(("", 0))
    start(speak)
    while True:
        udp.recv(999)
        yield


def run(server, rate):
    works = [terminal, download, call]
    records = {work.__name__: {"answers": 0, "pause": 0, "error": None} for work in works}
    heard = dict.fromkeys(records, time.monotonic())

    def note(name):
        records[name]["pause"] = max(records[name]["pause"], time.monotonic() - heard[name])

    def follow(work):
        name = work.__name__
        try:
            for _ in work(server, rate):
                note(name)
                heard[name] = time.monotonic()
                records[name]["answers"] += 1
        except (OSError, ValueError) as error:
            records[name]["error"] = str(error)

    def forget(*_):
        for record in records.values():
            record["pause"] = 0

    signal.signal(signal.SIGUSR1, forget)
    for work in works:
        start(follow, work)
    while True:
        for name in records:
            note(name)
        print(json.dumps(records), flush=True)
        time.sleep(0.1)


if sys.argv[1] == "serve":
    serve(int(sys.argv[2]))
else:
    run((sys.argv[2], int(sys.argv[3])), int((sys.argv[4:] or [0])[0]))

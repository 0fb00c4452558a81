"""`serve` answers with the address that it sees. `watch ADDRESS...` connects twice a second, and prints the time and that answer."""
import socket, sys, threading, time

PORT = 7000


def serve():
    server = socket.create_server(('', PORT), backlog=128)
    print('ready', flush=True)
    while True:
        connection, (source, _) = server.accept()
        with connection:
            try:
                connection.sendall(source.encode())
            except OSError:
                pass


def probe(address):
    noted = time.time()
    try:
        with socket.create_connection((address, PORT), 2) as connection:
            seen = connection.recv(64).decode()
        # A connection may have waited for a link, so the time of its answer counts.
        noted = time.time()
    except OSError:
        seen = ''
    sys.stdout.write(f'{int(noted * 1000)} {address} {seen or "-"}\n')
    sys.stdout.flush()


def watch(*addresses):
    while True:
        for address in addresses:
            threading.Thread(target=probe, args=(address,)).start()
        time.sleep(0.5)


{'serve': serve, 'watch': watch}[sys.argv[1]](*sys.argv[2:])

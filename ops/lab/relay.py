"""`relay.py SOCKET HOST PORT` joins a unix socket to a TCP port as seen from this network namespace.

A unix socket is a file, so a test outside reaches the host inside without touching any network.
Every agent of every lab has a relay, and Python starts in a seventh of the CPU time of Node.
"""
import os
import socket
import sys
import threading

path, host, port = sys.argv[1:]


def pump(source, sink):
    """Copies one direction. The other one continues, because a server may answer before it has read a request."""
    try:
        while data := source.recv(65536):
            sink.sendall(data)
    except OSError:
        pass
    try:
        sink.shutdown(socket.SHUT_WR)
    except OSError:
        pass


def join(near):
    with near, socket.socket(socket.AF_INET6 if ':' in host else socket.AF_INET) as far:
        try:
            far.connect((host, int(port)))
        except OSError:
            # The client sees a closed connection, because a unix socket cannot pass a refusal on.
            return
        far.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        up = threading.Thread(target=pump, args=(near, far))
        up.start()
        pump(far, near)
        up.join()


# The socket gets its name once it listens, so the lab only has to wait for the file.
server = socket.socket(socket.AF_UNIX)
os.chdir(os.path.dirname(path))
draft = f'.relay-{os.getpid()}'
server.bind(draft)
server.listen(1024)
os.rename(draft, path)
while True:
    threading.Thread(target=join, args=(server.accept()[0],)).start()

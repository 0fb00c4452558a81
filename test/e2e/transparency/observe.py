"""`observe.py RUN CLIENT_NAMESPACE SERVER_NAMESPACE SERVER_ADDRESS`: runs every program and prints the observations as JSON.

Each program runs twice on one port, so that the destination is new to the entry once and known once. RUN, from 0 to 15, keeps
the ports of different runs apart.
"""
import ctypes
import itertools
import json
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

from programs import PROGRAMS
from steps import PATIENCE_S, name_of

run, client_namespace, server_namespace, address = sys.argv[1:]
libc = ctypes.CDLL(None, use_errno=True)
ports = itertools.count(10_000 + 500 * int(run))
privileged_ports = itertools.count(600 + 10 * int(run))


class World:
    absent = address + '9'

    def __init__(self, port):
        self.target = (address, port)
        self.sockets = []
        self.listeners = {}

    def socket_in(self, namespace):
        with open(namespace) as file:
            if libc.setns(file.fileno(), 0) != 0:
                raise RuntimeError(f'cannot enter {namespace}: errno {ctypes.get_errno()}')
        made = socket.socket(socket.AF_INET6 if ':' in address else socket.AF_INET)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return self.own(made)

    def own(self, end):
        end.settimeout(PATIENCE_S)
        self.sockets.append(end)
        return end

    def new_port(self, privileged=False):
        return next(privileged_ports if privileged else ports)

    def take_new_port(self):
        self.target = (address, self.new_port())

    def listener(self):
        if self.target not in self.listeners:
            made = self.listeners[self.target] = self.socket_in(server_namespace)
            made.bind(self.target)
            made.listen(64)
        return self.listeners[self.target]

    def client(self, port=None):
        made = self.socket_in(client_namespace)
        if port is not None:
            made.bind(('', port))
        return made

    def connect(self, client=None):
        client = client or self.client()
        client.connect(self.target)
        return client

    def accept(self):
        return self.own(self.listener().accept()[0])

    def pair(self, client=None):
        self.listener()
        return self.connect(client), self.accept()


def once(program, port):
    world = World(port)
    try:
        return repr(program(world))
    except OSError as error:
        return f'failed: {name_of(error)}'
    finally:
        for end in world.sockets:
            end.close()


def twice(program):
    port = next(ports)
    return [once(program, port), once(program, port)]


with ThreadPoolExecutor(16) as pool:
    print(json.dumps(dict(zip(PROGRAMS, pool.map(twice, PROGRAMS.values())))))

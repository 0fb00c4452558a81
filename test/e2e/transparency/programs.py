"""Small socket programs. Each drives both ends of its connections and returns its observations.

`w` is the World of observe.py. `c` is the client's socket, `s` the server's.
"""
import hashlib
import random
import select
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from socket import *

from steps import exactly, failure_of, outcome, reset, to_end, wait_for

PROGRAMS = {}
DATA = random.Random(1).randbytes(300_000)


def program(function):
    PROGRAMS[function.__name__.replace('_', '-')] = function


def both_ways(function):
    """Two programs: the client is `a` in one, the server in the other."""
    name = function.__name__.replace('_', '-')
    PROGRAMS[f'client-{name}'] = lambda w: function(*w.pair())
    PROGRAMS[f'server-{name}'] = lambda w: function(*reversed(w.pair()))


def transfer(a, b, data=DATA, pause=0):
    with ThreadPoolExecutor(1) as pool:
        pool.submit(a.sendall, data)
        time.sleep(pause)
        return hashlib.sha256(exactly(b, len(data))).hexdigest()


def talk(c, s):
    return [transfer(c, s, b'question'), transfer(s, c, b'answer')]


# Connecting

@program
def open_port(w):
    return talk(*w.pair())


@program
def closed_port(w):
    return outcome(w.connect)


@program
def closed_port_without_blocking(w):
    c = w.client()
    c.setblocking(False)
    c.connect_ex(w.target)
    wait_for(c, select.POLLOUT)
    return c.getsockopt(SOL_SOCKET, SO_ERROR)


@program
def filtered_port(w):
    c = w.client()
    c.settimeout(1.5)
    return outcome(c.connect, (w.target[0], 9001))


for name, port in {'reset': 9002, 'port-unreachable': 9003, 'host-unreachable': 9004,
                   'no-route': 9005, 'admin-prohibited': 9006}.items():
    PROGRAMS[f'rejected-{name}'] = lambda w, port=port: outcome(w.client().connect, (w.target[0], port))


@program
def absent_host(w):
    return outcome(w.client().connect, (w.absent, w.target[1]))


@program
def server_starts_late(w):
    w.take_new_port()
    return [outcome(w.connect), talk(*w.pair())]


def after_server_died(w):
    w.take_new_port()
    talk(*w.pair())
    w.listener().close()
    return w.client()


@program
def server_died_first_connect(w):
    c = after_server_died(w)
    c.setblocking(False)
    c.connect_ex(w.target)
    wait_for(c, select.POLLERR)
    return c.getsockopt(SOL_SOCKET, SO_ERROR)


@program
def server_died_later_connect(w):
    c = after_server_died(w)
    outcome(lambda: (c.connect(w.target), c.recv(1)))
    time.sleep(1)
    return outcome(w.connect)


@program
def one_accept_per_connect(w):
    talk(*w.pair())
    w.listener().settimeout(0.5)
    return outcome(w.accept)


@program
def health_check(w):
    w.listener()
    w.connect().close()
    return to_end(w.accept())


@program
def data_before_accept(w):
    w.listener()
    c = w.connect()
    c.sendall(b'early')
    c.close()
    return to_end(w.accept())


@program
def deferred_accept(w):
    w.listener().setsockopt(IPPROTO_TCP, TCP_DEFER_ACCEPT, 5)
    w.connect().sendall(b'request')
    return exactly(w.accept(), 7)


@program
def fast_open(w):
    w.listener().setsockopt(IPPROTO_TCP, TCP_FASTOPEN, 5)
    c = w.client()
    c.setblocking(True)
    c.sendto(b'request', MSG_FASTOPEN, w.target)
    return exactly(w.accept(), 7)


@program
def listener_closes_before_accept(w):
    listener = w.listener()
    c = w.connect()
    wait_for(listener, select.POLLIN)
    listener.close()
    return to_end(c)


@program
def twenty_at_once(w):
    w.listener()
    with ThreadPoolExecutor(20) as pool:
        list(pool.map(lambda n: w.connect().sendall(bytes([n])), range(20)))
    return sorted(w.accept().recv(1) for _ in range(20))


# Closing

@both_ways
def speaks_first(a, b):
    return talk(a, b)


@both_ways
def closes(a, b):
    a.sendall(b'last')
    a.close()
    return to_end(b)


@both_ways
def half_closes(a, b):
    a.sendall(b'question')
    a.shutdown(SHUT_WR)
    seen = [to_end(b), transfer(b, a)]
    b.close()
    return [seen, to_end(a)]


@both_ways
def half_closes_without_data(a, b):
    a.shutdown(SHUT_WR)
    return [to_end(b), transfer(b, a, b'answer')]


@program
def simultaneous_close(w):
    ends = w.pair()
    for end in ends:
        end.shutdown(SHUT_WR)
    return [to_end(end) for end in ends]


@both_ways
def resets_a_reader(a, b):
    talk(a, b)
    reset(a)
    return to_end(b)


@both_ways
def resets_a_writer(a, b):
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(failure_of, b.send, DATA)
        a.recv(1)
        reset(a)
        return writing.result()


@both_ways
def resets_after_data(a, b):
    talk(a, b)
    a.sendall(b'error text')
    reset(a)
    return to_end(b)


@both_ways
def resets_after_half_close(a, b):
    a.shutdown(SHUT_WR)
    seen = to_end(b)
    reset(a)
    wait_for(b, select.POLLERR)
    return [seen, outcome(b.send, b'x')]


@both_ways
def closes_with_unread_data(a, b):
    b.sendall(b'unread')
    wait_for(a, select.POLLIN)
    a.close()
    return to_end(b)


@both_ways
def writes_to_a_closed_peer(a, b):
    b.close()
    return [to_end(a), failure_of(a.send, b'x')]


# Data and options

@both_ways
def sends_single_bytes(a, b):
    a.setsockopt(IPPROTO_TCP, TCP_NODELAY, 1)
    return [transfer(a, b, bytes([n])) for n in range(10)]


@both_ways
def reads_late(a, b):
    return transfer(b, a, DATA * 4, pause=0.5)


@both_ways
def keeps_alive(a, b):
    a.setsockopt(SOL_SOCKET, SO_KEEPALIVE, 1)
    for option in (TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT):
        a.setsockopt(IPPROTO_TCP, option, 1)
    time.sleep(2.3)
    return talk(a, b)


def urgent(a, b):
    a.sendall(b'before')
    a.send(b'!', MSG_OOB)
    a.sendall(b'after')
    a.shutdown(SHUT_WR)
    return to_end(b)


@both_ways
def sends_urgent_data(a, b):
    return urgent(a, b)


@both_ways
def sends_urgent_data_inline(a, b):
    b.setsockopt(SOL_SOCKET, SO_OOBINLINE, 1)
    return urgent(a, b)


@program
def full_duplex(w):
    c, s = w.pair()
    with ThreadPoolExecutor(2) as pool:
        return list(pool.map(transfer, (c, s), (s, c)))


def with_option(w, size, *option):
    c = w.client()
    for end in (c, w.listener()):
        end.setsockopt(*option)
    c, s = w.pair(c)
    return [transfer(c, s, DATA[:size]), transfer(s, c, DATA[:size])]


@program
def small_window(w):
    return with_option(w, 20_000, SOL_SOCKET, SO_RCVBUF, 2048)


@program
def large_window(w):
    return with_option(w, len(DATA), SOL_SOCKET, SO_RCVBUF, 4 << 20)


@program
def small_segments(w):
    return with_option(w, 20_000, IPPROTO_TCP, TCP_MAXSEG, 200)


@program
def segment_size_at_server(w):
    c = w.client()
    c.setsockopt(IPPROTO_TCP, TCP_MAXSEG, 600)
    return w.pair(c)[1].getsockopt(IPPROTO_TCP, TCP_MAXSEG) <= 600


@program
def md5_password(w):
    c = w.client()
    for end in (c, w.listener()):
        # TCP_MD5SIG_EXT with a prefix of length 0: one key for every address.
        end.setsockopt(IPPROTO_TCP, 32, struct.pack('H126xBBHi80s', c.family, 1, 0, 6, 0, b'secret'))
    return talk(*w.pair(c))


# Addresses and ports

@program
def destination_address(w):
    c, s = w.pair()
    return [c.getpeername()[:2] == w.target, s.getsockname()[:2] == w.target]


@program
def source_address(w):
    c, s = w.pair()
    return s.getpeername()[0] == c.getsockname()[0]


@program
def source_port(w):
    c, s = w.pair(w.client(w.new_port()))
    return s.getpeername()[1] == c.getsockname()[1]


def dscp_of_syn(w, dscp):
    """The server's kernel keeps the SYN (TCP_SAVE_SYN, TCP_SAVED_SYN)."""
    w.listener().setsockopt(IPPROTO_TCP, 27, 1)
    client = w.client()
    set_dscp(client, dscp)
    syn = w.pair(client)[1].getsockopt(IPPROTO_TCP, 28, 256)
    return (int.from_bytes(syn[:2], 'big') >> (6 if client.family == AF_INET6 else 2)) & 63


def set_dscp(end, dscp):
    end.setsockopt(*((IPPROTO_IPV6, IPV6_TCLASS) if end.family == AF_INET6 else (IPPROTO_IP, IP_TOS)), dscp << 2)


@program
def dscp(w):
    return [dscp_of_syn(w, value) for value in (46, 0, 10)]


@program
def privileged_source_port(w):
    return w.pair(w.client(w.new_port(privileged=True)))[1].getpeername()[1] < 1024


@program
def unprivileged_source_port(w):
    return w.pair()[1].getpeername()[1] < 1024


@program
def source_port_reused(w):
    port, seen = w.new_port(), []
    for _ in range(3):
        c, s = w.pair(w.client(port))
        seen.append(talk(c, s))
        reset(c)
        seen.append(to_end(s))
    return seen


@program
def one_source_port_to_two_servers(w):
    port = w.new_port()
    first = w.pair(w.client(port))
    w.take_new_port()
    return [talk(*w.pair(w.client(port))), talk(*first)]


def on_port(w, port):
    w.target = (w.target[0], port)
    return talk(*w.pair())


for port in (8080, 61000, 61001):
    PROGRAMS[f'server-on-port-{port}'] = lambda w, port=port: on_port(w, port)

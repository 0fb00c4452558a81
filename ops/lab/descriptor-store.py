"""systemd's descriptor store for one service, over the protocol of sd_notify(3) and sd_listen_fds(3).

  serve NAME CAPACITY     holds descriptors until it is killed
  run NAME PROGRAM...     becomes the program, with copies of the stored descriptors

NAME is an abstract socket, and so private to the network namespace.
"""
import fcntl, os, select, socket, sys

FIRST = 3
MOST = 16


def serve(address, capacity):
    notify, starts = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM), socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    notify.bind('\0' + address)
    starts.bind('\0' + address + '.start')
    starts.listen()
    stored = []
    print('ready', flush=True)
    while True:
        if notify not in select.select([notify, starts], [], [])[0]:
            with starts.accept()[0] as start:
                socket.send_fds(start, [('=' + ':'.join(name for name, _ in stored)).encode()], [fd for _, fd in stored])
            continue
        text, fds, _, _ = socket.recv_fds(notify, 4096, MOST)
        fields = dict(line.split('=', 1) for line in text.decode().splitlines())
        name = fields.get('FDNAME', 'stored')
        if fields.get('FDSTOREREMOVE') == '1':
            fds += [fd for given, fd in stored if given == name]
            stored = [one for one in stored if one[0] != name]
        elif fields.get('FDSTORE') == '1':
            while fds and len(stored) < int(capacity):
                stored.append((name, fds.pop(0)))
        for fd in fds:
            os.close(fd)
        print('holds', *(name for name, _ in stored), flush=True)


def run(address, *program):
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as start:
        start.connect('\0' + address + '.start')
        names, received, _, _ = socket.recv_fds(start, 4096, MOST)
    aside = [fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, FIRST + 2 * MOST) for fd in received]
    for fd in received:
        os.close(fd)
    for at, fd in enumerate(aside):
        os.dup2(fd, FIRST + at)
    os.environ['NOTIFY_SOCKET'] = '@' + address
    if aside:
        os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS=str(len(aside)), LISTEN_FDNAMES=names[1:].decode())
    os.execvp(program[0], program)


{'serve': serve, 'run': run}[sys.argv[1]](*sys.argv[2:])

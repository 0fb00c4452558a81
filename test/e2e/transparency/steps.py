"""Socket calls whose failure is an observation."""
import errno
import select
import socket
import struct
import time

PATIENCE_S = 20


def name_of(error):
    return errno.errorcode.get(error.errno, 'no answer')


def outcome(call, *arguments):
    try:
        call(*arguments)
        return 'ok'
    except OSError as error:
        return name_of(error)


def failure_of(call, *arguments):
    """Repeats the call until it fails."""
    deadline = time.monotonic() + PATIENCE_S
    while (result := outcome(call, *arguments)) == 'ok' and time.monotonic() < deadline:
        time.sleep(0.01)
    return result


def exactly(end, count):
    with end.makefile('rb') as stream:
        return stream.read(count)


def to_end(end):
    """All remaining data, and the way in which it ended."""
    data = b''
    try:
        while more := end.recv(65536):
            data += more
        return [data, 'FIN']
    except OSError as error:
        return [data, name_of(error)]


def reset(end):
    end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
    end.close()


def wait_for(end, events):
    poll = select.poll()
    poll.register(end, events)
    if not poll.poll(PATIENCE_S * 1000):
        raise TimeoutError()

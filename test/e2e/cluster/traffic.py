"""The clients and servers of one LAN. `traffic.py PLAN` prints the clients' records as `MS PORT KIND WORD...`.

  probe WAY             a new connection over IPv4 or IPv6. WAY is `blocked`, `direct`, or the site of the exit
  calls WAY...          the way on which each call heard its server in the last half second
  waits|waited NUMBER   a carried connection has waited for its bytes since then, and no longer does
  reset KIND            a carried connection was reset
  bytes LEAST MOST      the payload since the last such note: carried and delivered, and sent
  wrong TEXT                      bytes that nobody sent, a changed address or port, or a close that claims a whole stream

Every payload begins with the mark that capture.py looks for. A server tells each client the address that it sees.
A call has fixed ports at both ends, as RTP has. Only behind a masquerading exit does the server send to the port that it sees.
"""
import asyncio, collections, hashlib, itertools, json, random, signal, socket, struct, sys, time

PLAN = json.loads(sys.argv[1])
CALLS = 4
CHUNK = 1024
PROBE_TIMEOUT = 2
# A server keeps talking for so long to a caller that it does not hear.
CALL_TIMEOUT = 1
STALL = 2
SYN_REPEAT = 1
HEADERS = 48
ids = itertools.count()
least, most = collections.Counter(), collections.Counter()


def note(port, *words, at=None):
    print(int((at or time.time()) * 1000), port, *words, flush=True)


def mark(port):
    return b'READABLE%d ' % port


def sealed(port, text):
    head = mark(port) + text.encode() + b' '
    return head + hashlib.shake_128(head).hexdigest(60).encode()


def opened(port, data):
    """The text of a sealed message, or None if a byte is wrong."""
    text = data[len(mark(port)):-121].decode(errors='replace')
    if sealed(port, text) == data:
        return text
    note(port, 'wrong', 'message', data.hex())


def way(port, seen):
    """A kept address looks as on a direct path, which only the capture can tell apart."""
    kept = PLAN['kept'].get(str(port))
    if kept is None:
        return PLAN['exits'].get(seen, 'direct')
    if seen not in kept['clients']:
        note(port, 'wrong', 'client', seen)
    return kept['exit']


def caller_port(port, number):
    return port + 1000 * (number + 1)


def abort(writer):
    try:
        writer.get_extra_info('socket').setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
    except OSError:
        pass
    writer.transport.abort()


def datagrams(address, own_port, port, receive):
    """Sends and receives texts. Each datagram has the time of its sending, so that a duplicate shows."""
    one = socket.socket(socket.AF_INET6 if ':' in address else socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    one.bind((address, own_port))
    seen = set()

    def read():
        data, peer = one.recvfrom(2000)
        text = opened(port, data) or ''
        if text in seen:
            note(port, 'wrong', 'duplicate', text)
        seen.add(text)
        receive(text.split(' ')[0], peer, len(data))
    asyncio.get_running_loop().add_reader(one, read)

    def send(text, to):
        try:
            most[port] += HEADERS + one.sendto(sealed(port, '%s %d' % (text, time.monotonic_ns())), to)
        except OSError:
            pass
    return send


async def ticks(seconds):
    await asyncio.sleep(random.random() * seconds)
    while True:
        yield
        await asyncio.sleep(seconds)


async def serve(address, port):
    async def echo(reader, writer):
        try:
            greeting = sealed(port, writer.get_extra_info('peername')[0]) + b'\n'
            most[port] += len(greeting)
            writer.write(greeting)
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()
            writer.close()
        except (OSError, TypeError):
            abort(writer)

    # As in a real call, the server speaks by its own clock. Either end's packet may then be the first that conntrack sees.
    callers, seen_ports = {}, {}

    def receive(text, peer, _):
        if text and str(port) in PLAN['kept']:
            agreed = caller_port(port, int(text))
            if peer[1] not in (agreed, seen_ports.get(text)):
                note(port, 'wrong', 'port', peer[1], 'of the call from port', agreed)
            seen_ports[text], peer = peer[1], (peer[0], agreed)
        callers[text] = peer, time.monotonic()
    send = datagrams(address, port, port, receive)
    async with await asyncio.start_server(echo, address, port):
        async for _ in ticks(0.093):
            for peer, heard in callers.values():
                if time.monotonic() - heard < CALL_TIMEOUT:
                    send(peer[0], peer)


async def calls(port, sources, servers):
    heard = {}

    async def call(number):
        family = int(number == 0)

        def receive(text, peer, size):
            heard[number] = way(port, text)
            least[port] += size * (heard[number] != 'direct')
            if peer[:2] != (servers[family], port):
                note(port, 'wrong', 'sender', *peer[:2])
        send = datagrams(sources[family], caller_port(port, number), port, receive)
        async for _ in ticks(0.1):
            send(number, (servers[family], port))

    async def report():
        async for _ in ticks(0.5):
            note(port, 'calls', *(heard.get(number, 'blocked') for number in range(CALLS)))
            heard.clear()
    await asyncio.gather(report(), *map(call, range(CALLS)))


async def connect(port, source, server):
    async def greeted():
        reader, writer = await asyncio.open_connection(server, port, local_addr=(source, 0))
        try:
            return reader, writer, way(port, opened(port, (await reader.readuntil())[:-1]))
        except BaseException:
            abort(writer)
            raise
    try:
        return await asyncio.wait_for(greeted(), PROBE_TIMEOUT)
    except (OSError, asyncio.TimeoutError, asyncio.IncompleteReadError):
        return None, None, 'blocked'


async def probes(port, source, server):
    async def probe(began):
        _, writer, fate = await connect(port, source, server)
        note(port, 'probe', fate, at=began if fate == 'blocked' else None)
        if writer:
            writer.close()
    running = set()
    async for _ in ticks(0.5):
        task = asyncio.create_task(probe(time.time()))
        running.add(task)
        task.add_done_callback(running.discard)


async def echoed(port, reader, size):
    """A carried connection waits for as long as it takes, and notes a long wait."""
    began, name = time.time(), next(ids)
    reading = asyncio.ensure_future(reader.readexactly(size))
    if not (await asyncio.wait([reading], timeout=STALL))[0]:
        note(port, 'waits', name, at=began)
        await asyncio.wait([reading])
        note(port, 'waited', name)
    return reading.result()


async def rest(reader, seconds):
    """Keeps reading, so that a reset is dated by its arrival. The server has nothing to say."""
    try:
        raise asyncio.IncompleteReadError(await asyncio.wait_for(reader.read(1), seconds), 0)
    except asyncio.TimeoutError:
        pass


async def stream(kind, port, source, server, chunks, pause, rounds):
    """A direct connection is short, because only a new one can be carried."""
    asked = time.time()
    reader, writer, fate = await connect(port, source, server)
    if writer is None:
        return
    began, name, is_carried = time.time(), next(ids), fate != 'direct'
    # If its first SYN went directly, the tunnel carries it (transparency.md). TCP's own backoff then decides how long it waits.
    if is_carried and began - asked >= SYN_REPEAT:
        return writer.close()
    try:
        for turn in range(rounds):
            sent = b''.join(mark(port) + hashlib.shake_128(b'%d %d %d' % (name, turn, at)).digest(CHUNK) for at in range(chunks))
            most[port] += 2 * len(sent) * is_carried
            writer.write(sent)
            echo = echoed(port, reader, len(sent)) if is_carried else asyncio.wait_for(reader.readexactly(len(sent)), 3)
            if await echo != sent:
                note(port, 'wrong', 'bytes of', kind)
            least[port] += 2 * len(sent) * is_carried
            await rest(reader, pause)
            if not is_carried and time.time() - began > 8:
                break
    except asyncio.IncompleteReadError:
        note(port, 'wrong', 'close of', kind, fate)
    except (OSError, asyncio.TimeoutError):
        if is_carried:
            note(port, 'reset', kind)
    else:
        return writer.close()
    abort(writer)


async def count_bytes():
    async for _ in ticks(0.5):
        for port in list(most):
            note(port, 'bytes', least.pop(port, 0), most.pop(port))


async def streams(*arguments):
    async for _ in ticks(0.5):
        await stream(*arguments)


async def main():
    jobs = [count_bytes()]
    jobs += [asyncio.create_task(serve(address, one['port'])) for one in PLAN['servers'] for address in one['to']]
    # The clients wait for the servers of all sites. The ICMP error of a closed port would count as a client's traffic.
    go = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, go.set)
    await asyncio.sleep(0)
    print('ready', flush=True)
    await go.wait()
    for one in PLAN['clients']:
        port, sources, servers = one['port'], one['from'], one['to']
        jobs += [
            calls(port, sources, servers),
            *(probes(port, *ends) for ends in zip(sources, servers)),
            streams('transfer', port, sources[0], servers[0], 24, 0.5, 120),
            streams('idle', port, sources[1], servers[1], 1, 12, 10_000),
        ]
    await asyncio.gather(*jobs)


asyncio.run(main())

"""The clients and servers of one LAN. `traffic.py PLAN` prints the clients' records as `MS PORT KIND WORD...`.

  probe carried|direct|blocked    a new connection, dated by its beginning, and the milliseconds that it took
  calls CARRIED DIRECT ALL        the calls that heard their server in the last half second
  transfer|idle carried|direct    an open connection got its bytes back
  transfer|idle reset|stalled     it ended so; the word after that tells how it had gone
  wrong TEXT                      bytes that nobody sent, or a close that claims a whole stream

Every payload begins with the mark that capture.py looks for. A server tells each client the address that it sees.
"""
import asyncio, hashlib, itertools, json, random, socket, struct, sys, time

PLAN = json.loads(sys.argv[1])
CALLS = 4
CHUNK = 1024
PROBE_TIMEOUT = 2
# A server keeps talking for so long to a caller that it does not hear.
CALL_TIMEOUT = 1
ids = itertools.count()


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


def way(seen):
    return 'carried' if seen in PLAN['exits'] else 'direct'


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
        receive(text.split(' ')[0], peer)
    asyncio.get_running_loop().add_reader(one, read)

    def send(text, to):
        try:
            one.sendto(sealed(port, '%s %d' % (text, time.monotonic_ns())), to)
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
            writer.write(sealed(port, writer.get_extra_info('peername')[0]) + b'\n')
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()
            writer.close()
        except (OSError, TypeError):
            abort(writer)

    # As in a real call, the server speaks by its own clock. Either end's packet may then be the first that conntrack sees.
    callers = {}
    send = datagrams(address, port, port, lambda text, peer: callers.update({text: (peer, time.monotonic())}))
    async with await asyncio.start_server(echo, address, port):
        async for _ in ticks(0.093):
            for peer, heard in callers.values():
                if time.monotonic() - heard < CALL_TIMEOUT:
                    send(peer[0], peer)


async def calls(port, sources, servers):
    heard = {}

    async def call(number):
        family = int(number == 0)

        def receive(text, peer):
            heard[number] = way(text)
            if peer[:2] != (servers[family], port):
                note(port, 'wrong', 'sender', *peer[:2])
        send = datagrams(sources[family], 0, port, receive)
        async for _ in ticks(0.1):
            send(number, (servers[family], port))

    async def report():
        async for _ in ticks(0.5):
            ways = list(heard.values())
            note(port, 'calls', ways.count('carried'), ways.count('direct'), CALLS)
            heard.clear()
    await asyncio.gather(report(), *map(call, range(CALLS)))


async def connect(port, source, server):
    async def greeted():
        reader, writer = await asyncio.open_connection(server, port, local_addr=(source, 0))
        try:
            return reader, writer, way(opened(port, (await reader.readuntil())[:-1]))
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
        note(port, 'probe', fate, int((time.time() - began) * 1000), at=began)
        if writer:
            writer.close()
    running = set()
    async for _ in ticks(0.5):
        task = asyncio.create_task(probe(time.time()))
        running.add(task)
        task.add_done_callback(running.discard)


async def stream(kind, port, source, server, chunks, pause, rounds):
    """A carried connection waits for as long as it takes. A direct one is short, because only a new one can be carried."""
    reader, writer, fate = await connect(port, source, server)
    if writer is None:
        return
    began, name = time.time(), next(ids)
    try:
        for turn in range(rounds):
            sent = b''.join(mark(port) + hashlib.shake_128(b'%d %d %d' % (name, turn, at)).digest(CHUNK) for at in range(chunks))
            writer.write(sent)
            if await asyncio.wait_for(reader.readexactly(len(sent)), None if fate == 'carried' else 3) != sent:
                note(port, 'wrong', 'bytes of', kind)
            note(port, kind, fate)
            await asyncio.sleep(pause)
            if fate == 'direct' and time.time() - began > 8:
                break
    except asyncio.IncompleteReadError:
        note(port, 'wrong', 'close of', kind, fate)
    except asyncio.TimeoutError:
        note(port, kind, 'stalled', fate, int(began * 1000))
    except OSError:
        note(port, kind, 'reset', fate, int(began * 1000))
    else:
        return writer.close()
    abort(writer)


async def streams(*arguments):
    async for _ in ticks(0.5):
        await stream(*arguments)


async def main():
    jobs = [serve(address, one['port']) for one in PLAN['servers'] for address in one['to']]
    for one in PLAN['clients']:
        port, sources, servers = one['port'], one['from'], one['to']
        jobs += [
            calls(port, sources, servers),
            probes(port, sources[0], servers[0]),
            streams('transfer', port, sources[0], servers[0], 24, 0.5, 120),
            streams('idle', port, sources[1], servers[1], 1, 12, 10_000),
        ]
    await asyncio.gather(*jobs)


asyncio.run(main())

"""The programs of all hosts. Each line of input is a command in JSON, and gets a line of JSON. A host is the path of its namespace.

["serve", [[HOST, ADDRESS, PORT]...]]             each server answers with the client's address, and then echoes
["probe", FLOWS, SECONDS]                         begins all at once. Gives what each got: an address, an errno's name, or "timeout"
["hold", FLOWS, SECONDS]                          the same, and keeps the connections open
["echo", BYTES, SECONDS]                          gives the number of held connections that return that many bytes, and closes all
A flow is [HOST, PROTOCOL, ADDRESS, PORT]. The protocol "signed" is TCP-MD5, to a port that "sign" has opened: ["sign", HOST, ADDRESS, PORT, CLIENT]
"""
import asyncio, ctypes, errno, json, os, resource, socket, struct, sys

resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
libc, held, kept = ctypes.CDLL(None), [], []


def make(host, protocol, address):
    with open(host) as handle:
        if libc.setns(handle.fileno(), 0): sys.exit('cannot enter ' + host)
    s = socket.socket(socket.AF_INET6 if ':' in address else socket.AF_INET, socket.SOCK_DGRAM if protocol == 'udp' else socket.SOCK_STREAM)
    s.setblocking(False)
    return s


def add_key(s, peer):
    name = struct.pack('HHI16s', s.family, 0, 0, socket.inet_pton(s.family, peer)) if ':' in peer else struct.pack('HH4s', s.family, 0, socket.inet_aton(peer))
    s.setsockopt(socket.IPPROTO_TCP, 14, name.ljust(128, b'\0') + struct.pack('BBHi80s', 0, 0, 3, 0, b'key'))


async def talk(reader, writer):
    try:
        await reader.readexactly(1)
        writer.write(writer.get_extra_info('peername')[0].encode())
        while data := await reader.read(65536): writer.write(data)
    except (OSError, EOFError): pass
    writer.close()


async def listen(s, address, port):
    s.bind((address, port))
    kept.append(await asyncio.start_server(talk, sock=s, backlog=4096))


def answer(s):
    _, source = s.recvfrom(99)
    s.sendto(source[0].encode(), source)


async def serve(servers):
    for host, address, port in servers:
        await listen(make(host, 'tcp', address), address, port)
        s = make(host, 'udp', address)
        s.bind((address, port))
        asyncio.get_running_loop().add_reader(s, answer, s)


async def sign(host, address, port, client):
    s = make(host, 'tcp', address)
    add_key(s, client)
    await listen(s, address, port)


async def ask(keeps, seconds, host, protocol, address, port):
    loop, s, stage = asyncio.get_running_loop(), make(host, protocol, address), ''

    async def exchange():
        nonlocal stage
        if protocol == 'signed': add_key(s, address)
        await loop.sock_connect(s, (address, port))
        if protocol != 'udp': stage = 'connected, then '
        await loop.sock_sendall(s, b'?')
        return (await loop.sock_recv(s, 99)).decode() or stage + 'closed'

    try:
        seen = await asyncio.wait_for(exchange(), seconds)
        if keeps: held.append(s)
        else: s.close()
        return seen
    except (OSError, asyncio.TimeoutError) as error:
        s.close()
        return stage + errno.errorcode.get(getattr(error, 'errno', None), 'timeout')


async def echo(size, seconds):
    loop = asyncio.get_running_loop()

    async def one(s):
        sent, got = os.urandom(size), b''
        with s:
            await loop.sock_sendall(s, sent)
            while len(got) < size and (data := await loop.sock_recv(s, 65536)): got += data
        return got == sent

    results = await asyncio.gather(*(asyncio.wait_for(one(s), seconds) for s in held), return_exceptions=True)
    held.clear()
    return results.count(True)


async def main():
    asking = lambda keeps: lambda flows, seconds: asyncio.gather(*(ask(keeps, seconds, *one) for one in flows))
    verbs = {'serve': serve, 'sign': sign, 'probe': asking(False), 'hold': asking(True), 'echo': echo}
    while line := await asyncio.to_thread(sys.stdin.readline):
        verb, *arguments = json.loads(line)
        print(json.dumps(await verbs[verb](*arguments)), flush=True)
    os._exit(0)


asyncio.run(main())

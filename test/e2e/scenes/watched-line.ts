/** A lab with steady traffic of every kind, and a counter of the unencrypted packets on the line between the agents. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { CLIENT_NETWORK, type Lab, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { eventually } from './cluster.ts';

/** Port 7000 answers once with the address it sees. Port 7001 streams to every client, asked or not. */
const SERVER = `
import socket, threading, time
def run(work, *args): threading.Thread(target=work, args=args).start()
def udp(port):
    s = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM); s.bind(('::', port)); return s
def tcp(port): return socket.create_server(('::', port), family=socket.AF_INET6, dualstack_ipv6=True)
def name(peer): return peer[0].replace('::ffff:', '').encode()
def stream(send, *to):
    try:
        while True: send(b'secret', *to); time.sleep(0.02)
    except OSError: pass
def answer_udp(s):
    while True: peer = s.recvfrom(9000)[1]; s.sendto(name(peer), peer)
def answer_tcp(s):
    while True:
        try: c, peer = s.accept(); c.send(name(peer)); c.close()
        except OSError: pass
def stream_udp(s, known=set()):
    while True:
        peer = s.recvfrom(9000)[1]
        if peer not in known: known.add(peer); run(stream, s.sendto, peer)
def stream_tcp(s):
    while True: run(stream, s.accept()[0].send)
run(answer_udp, udp(7000)); run(answer_tcp, tcp(7000)); run(stream_udp, udp(7001)); run(stream_tcp, tcp(7001))
print('ready', flush=True)
threading.Event().wait()`;

/** Each round: a SYN, data on an open connection, a datagram, a fragmented datagram, a ping and a GRE packet. */
const SENDER = `
import socket, sys, time
def attempt(send, *args):
    try: send(*args)
    except BlockingIOError: pass
    except OSError: return False
    return True
def rounds(host):
    family, icmp, echo = (socket.AF_INET6, 58, '8000000000010001') if ':' in host else (socket.AF_INET, 1, '0800f7fd00010001')
    def make(kind, protocol=0): return socket.socket(family, kind | socket.SOCK_NONBLOCK, protocol)
    def dial(port): s = make(socket.SOCK_STREAM); s.connect_ex((host, port)); return s
    udp, ping, gre, held = make(socket.SOCK_DGRAM), make(socket.SOCK_RAW, icmp), make(socket.SOCK_RAW, 47), dial(7001)
    while True:
        fresh = dial(7000)
        if not attempt(held.send, b'secret'): held = dial(7001)
        for size in 10, 3000: attempt(udp.sendto, bytes(size), (host, 7001))
        attempt(ping.sendto, bytes.fromhex(echo), (host, 0))
        attempt(gre.sendto, bytes.fromhex('00000800') + bytes(20), (host, 0))
        yield
for _ in zip(*map(rounds, sys.argv[1:])): print(end='.', flush=True); time.sleep(0.03)`;

const ASK = `
import errno, socket, sys
protocol, host, port = sys.argv[1:]
s = socket.socket(socket.AF_INET6 if ':' in host else socket.AF_INET, socket.SOCK_DGRAM if protocol == 'udp' else socket.SOCK_STREAM)
s.settimeout(1)
try:
    s.bind(('', int(port)))
    s.connect((host, 7000))
    if protocol == 'udp': s.send(b'?')
    print(s.recv(100).decode())
except OSError as error: print(errno.errorcode.get(error.errno, 'timeout'))`;

export const SERVER_ROUTES = Object.values(SERVER_NETWORK).map((dest_cidr) => ({ priority: 100, dest_cidr }));

/** Starts the server on a host. `ask` gives the address that the server saw, or the client's error. */
export async function serve(lab: Lab, host = 'server') {
  const server = lab.spawn(host, ['python3', '-c', SERVER]);
  await eventually('the server starts', async () => server.output().includes('ready'));
  const ask = async (
    protocol: 'tcp' | 'udp',
    address = lab.host(host).address.ipv4,
    from = 'client',
    port = 0,
  ) => (await lab.exec(from, ['python3', '-Sc', ASK, protocol, address, String(port)])).stdout.trim();
  const gives = (expected: string, ...question: Parameters<typeof ask>) =>
    eventually(
      `${question.join(' ')} gives ${expected}`,
      async () => {
        const answer = await ask(...question);
        if (answer === expected) return true;
        await sleep(250);
        throw new Error(answer);
      },
      90_000,
    );
  return { ask, gives };
}

/** The receiving end counts, before any of its other rules. */
const COUNTER = `table inet line {
  set seen4 { type ipv4_addr . ipv4_addr . inet_proto; flags dynamic; }
  set seen6 { type ipv6_addr . ipv6_addr . inet_proto; flags dynamic; }
  counter clear {}
  chain count {
    counter name clear
    add @seen4 { ip saddr . ip daddr . meta l4proto }
    add @seen6 { ip6 saddr . ip6 daddr . meta l4proto }
  }
  chain watch {
    type filter hook prerouting priority -500; iifname != wan0 accept
    icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
    ${['saddr', 'daddr']
      .flatMap((side) => [
        `ip ${side} { ${CLIENT_NETWORK.ipv4}, ${SERVER_NETWORK.ipv4} } goto count`,
        `ip6 ${side} { ${CLIENT_NETWORK.ipv6}, ${SERVER_NETWORK.ipv6} } goto count`,
      ])
      .join('\n')}
  }
}`;
/** With NAT of its own, a gateway keeps translating the tunnel's flows after its agent has died. */
const GATEWAY =
  'table inet gateway { chain out { type nat hook postrouting priority 100; oifname ppp0 masquerade; }; }';

/** Starts the counters, and the traffic of the client and of the entry itself. */
export async function watchLine(t: Test, lab: Lab) {
  const ends = ['entry', 'exit'];
  for (const host of ends) await lab.exec(host, ['nft', `${COUNTER}\n${GATEWAY}`]);
  const { ipv4, ipv6 } = lab.host('server').address;
  const senders = ['client', 'entry'].map((host) => lab.spawn(host, ['python3', '-c', SENDER, ipv4, ipv6]));

  /** Reads the counters after ten more rounds of traffic. */
  async function read(): Promise<{ packets: number; seen: string[] }> {
    const rounds = () => Math.min(...senders.map((one) => one.output().length));
    const before = rounds();
    await eventually('the senders send', async () => rounds() >= before + 10);
    let text = '';
    for (const host of ends) text += (await lab.exec(host, ['nft', 'list table inet line'])).stdout;
    return {
      packets: [...text.matchAll(/packets (\d+)/g)].reduce((sum, [, count]) => sum + Number(count), 0),
      seen: text.match(/[\da-f:.]{5,} \. [\da-f:.]+ \. [\w-]+/g) ?? [],
    };
  }
  return {
    read,
    nothingLeaked: async (when: string) => t.strictSame(await read(), { packets: 0, seen: [] }, when),
  };
}

/** Two agents with a service, on gateways that have rules of their own. This is also the short proof on other kernels. */

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import t from 'tap';
import type { Finding } from '../../../src/health/contract.ts';
import { loadAddon, systemCall } from '../../../src/native/addon.ts';
import { hostInt, readHostInt32, writeHost16 } from '../../../src/native/byte-order.ts';
import { AF_INET, encodeSockaddr } from '../../../src/native/sockaddr.ts';
import { openDialer, openListener } from '../../../src/native/transparent.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { siteOf } from '../scenes/routed-site.ts';

const [IPPROTO_TCP, TCP_MAXSEG, TCP_MD5SIG] = [6, 2, 14];
const [SOCK_DGRAM, SOL_UDP, UDP_SEGMENT, MSG_DONTWAIT] = [2, 17, 103, 0x40];
const BODY = randomBytes(300_000);

const addon = loadAddon();
const cluster = await createCluster({ forwardRules: 'skip' });
const { lab } = cluster;
t.teardown(() => lab.destroy());
const call = callerOf(cluster.member(0));
const server = lab.host('server').address;
const exit = lab.host('exit').interfaces.find(({ name }) => name === 'lan0');
const { path: pathOf, route } = siteOf(lab, cluster.member(0), cluster.member(1));
const chain = (host: string, name: string, hook: string, rules: string) =>
  lab.exec(host, ['nft', `table inet site { chain ${name} { type filter hook ${hook}; ${rules}; }; }`]);

/** Sets a TCP-MD5 password for a remote address (struct tcp_md5sig). */
function sign(fd: number, address: string): void {
  const option = Buffer.alloc(216);
  option.set(encodeSockaddr(address, 0));
  writeHost16(option, option.write('secret', 136), 130);
  systemCall('TCP_MD5SIG', addon.setsockopt(fd, IPPROTO_TCP, TCP_MD5SIG, option));
}

/** The address that the server saw last. */
let seen: string | undefined;
function serve(address: string, port: number): number {
  const fd = openListener(addon, { address, port, transparent: false, netnsPath: pathOf('server') });
  const listener = createServer({ allowHalfOpen: true }, (socket) => {
    seen = socket.remoteAddress;
    socket.on('error', () => socket.destroy()).pipe(socket);
  }).listen({ fd });
  t.teardown(() => void listener.close());
  return fd;
}

/** Has the server echo BODY. */
async function echo(host: string, family: 'ipv4' | 'ipv6', port: number, signed = false) {
  const fd = openDialer(addon, {
    sourceAddress: lab.host(host).address[family],
    transparent: false,
    netnsPath: pathOf(host),
  });
  if (signed) sign(fd, server.ipv4);
  const socket = new Socket({ fd, ...{ manualStart: true } }).connect({ host: server[family], port });
  socket.setTimeout(20_000, () => socket.destroy(new Error('the connection stalls')));
  await once(socket, 'connect');
  const mss = Buffer.alloc(4);
  addon.getsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, mss);
  return { whole: (await buffer(socket.end(BODY))).equals(BODY), from: seen, mss: readHostInt32(mss, 0) };
}

// Clients and servers are behind narrow links that send no ICMP, and each gateway clamps for its own.
for (const [gateway, host, mss] of [
  ['entry', 'client', 1300],
  ['exit', 'server', 1200],
] as const) {
  await chain(gateway, 'clamp', 'forward priority mangle', `tcp flags syn tcp option maxseg size set ${mss}`);
  await chain(gateway, 'guard', 'forward priority 0', 'ct state invalid drop; tcp dport 22 reject');
  for (const [end, device] of [
    [gateway, 'lan0'],
    [host, 'eth0'],
  ] as const) {
    // A veth passes several segments as one packet, which no real link does.
    await lab.exec(end, ['ethtool', '-K', device, 'tso', 'off']);
    await chain(
      end,
      'narrow',
      'prerouting priority raw',
      `iifname ${device} meta l4proto tcp meta length > ${mss + 60} drop`,
    );
  }
}
serve(server.ipv4, 80);
serve(server.ipv6, 80);

const service = await route();

t.test("TCP is carried, within both gateways' MSS clamps", async (t) => {
  await eventually(
    'TCP is carried',
    async () => (await echo('client', 'ipv4', 80)).from === exit?.ipv4,
    60_000,
  );
  for (const family of ['ipv4', 'ipv6'] as const) {
    const { mss, ...result } = await echo('client', family, 80);
    t.strictSame(result, { whole: true, from: exit?.[family] }, family);
    t.ok(mss > 1200 && mss <= 1300, `the client's MSS is ${mss}`);
  }
});

t.test('a burst of UDP passes the tunnel', async (t) => {
  const open = (host: string): number => {
    const fd = systemCall('socket', addon.socketInNamespace(pathOf(host), AF_INET, SOCK_DGRAM, 0));
    t.teardown(() => addon.close(fd));
    return fd;
  };
  const [from, to] = [open('client'), open('server')];
  await chain('server', 'carried', 'input priority 0', `udp dport 9 ip saddr != ${exit?.ipv4} drop`);
  addon.bind(to, encodeSockaddr(server.ipv4, 9));
  addon.connect(from, encodeSockaddr(server.ipv4, 9));
  const receive = () => addon.recv(to, Buffer.alloc(2_000), MSG_DONTWAIT);
  await eventually(
    'the tunnel carries',
    async () => addon.send(from, Buffer.alloc(1), 0) > 0 && receive() > 0,
  );
  addon.setsockopt(from, SOL_UDP, UDP_SEGMENT, hostInt(500));
  addon.send(from, Buffer.alloc(40 * 500), 0);
  let count = 0;
  await eventually('40 datagrams', async () => {
    for (let length = receive(); length > 0; length = receive()) if (length === 500) count += 1;
    return count >= 40;
  });
  t.equal(count, 40);
});

t.test('doctor names the forward rule and the routes that bypass it, at both ends', async (t) => {
  for (const [index, { agent }] of cluster.members.entries()) {
    const { stdout } = await operator(cluster, index)('doctor', '--json');
    const findings: Finding[] = JSON.parse(stdout).findings;
    const text = findings.find(({ code }) => code === 'host-forward-rules-bypassed')?.text;
    for (const value of ['10.91.3.0/24', 'fd91:3::/64', 'rule 2', 'guard', 'inet site'])
      t.match(text, value, `${agent.host.name} names ${value}`);
    t.notMatch(stdout, /kernel-no-(tproxy|tun|macvlan)/);
  }
  serve(server.ipv4, 22);
  await chain('entry', 'moved', 'prerouting priority 0', 'tcp dport 22 reject with tcp reset');
  await t.rejects(echo('client', 'ipv4', 22), { code: 'ECONNREFUSED' }, 'in prerouting the rule holds');
});

t.test('a connection with a TCP-MD5 password goes directly, unless the service says reject', async (t) => {
  const listener = serve(server.ipv4, 179);
  for (const host of ['client', 'entry']) {
    const from = lab.host(host).address.ipv4;
    sign(listener, from);
    t.match(await echo(host, 'ipv4', 179, true), { whole: true, from }, host);
  }
  await call('PUT', service, { on_failure: 'reject' });
  await applied(cluster.members);
  await chain('exit', 'clear', 'prerouting priority raw', 'tcp dport 179 tcp flags syn counter');
  for (const host of ['client', 'entry'])
    await t.rejects(echo(host, 'ipv4', 179, true), { code: 'EHOSTUNREACH' }, host);
  t.match((await lab.exec('exit', ['nft', 'list chain inet site clear'])).stdout, /packets 0 /);
});

/** A branch reaches the internet through the hub. The witnesses are the addresses that a server sees, and a capture of the branch's line. */
import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { createSites, within } from './site.ts';

const INTERNET = { ipv4: '203.0.113.9', ipv6: '2001:db8:77::9' };
/** No site has them, and every uplink leads there. */
const PRIVATE = { ipv4: '10.77.0.9', ipv6: 'fd77::9' };
/** A route opens these. They stay protected after it is deleted, as with any service. */
const ROUTED = { ipv4: '10.78.0.9', ipv6: 'fd78::9' };
const FAMILIES = ['ipv4', 'ipv6'] as const;
const ADDRESSES = [INTERNET, PRIVATE, ROUTED].flatMap(Object.values);

/** Answers TCP and UDP with the client's address, and prints the sender of each ping. */
const SERVER = `
import select, socket, sys
all = []
for address in sys.argv[1:]:
    family, icmp = (socket.AF_INET6, 58) if ':' in address else (socket.AF_INET, 1)
    for kind, protocol in (socket.SOCK_STREAM, 0), (socket.SOCK_DGRAM, 0), (socket.SOCK_RAW, icmp):
        s = socket.socket(family, kind, protocol); s.bind((address, 0 if protocol else 7000)); all.append(s)
        if kind == socket.SOCK_STREAM: s.listen()
print('ready', flush=True)
while True:
    for s in select.select(all, [], [])[0]:
        if s.type == socket.SOCK_STREAM: c, at = s.accept(); c.send(at[0].encode()); c.close(); continue
        at = s.recvfrom(2000)[1]
        if s.type == socket.SOCK_DGRAM: s.sendto(at[0].encode(), at)
        else: print(at[0], flush=True)`;
const CLIENT = `
import socket, sys
address, protocol = sys.argv[1:]
family, icmp, echo = (socket.AF_INET6, 58, '8000000000010001') if ':' in address else (socket.AF_INET, 1, '0800f7fd00010001')
s = socket.socket(family, *{'tcp': [socket.SOCK_STREAM], 'udp': [socket.SOCK_DGRAM], 'ping': [socket.SOCK_RAW, icmp]}[protocol])
s.settimeout(2); s.connect((address, 0 if protocol == 'ping' else 7000))
if protocol != 'tcp': s.send(bytes.fromhex(echo))
answer = s.recv(100)
if protocol != 'ping': print(answer.decode())`;
/** Sends a datagram every millisecond, and prints each new address that the server sees. */
const CALL = `
import select, socket, sys
s, last = socket.socket(type=socket.SOCK_DGRAM), None
while True:
    s.sendto(b'x', (sys.argv[1], 7000))
    while select.select([s], [], [], .001)[0]:
        seen = s.recv(100)
        if seen != last: last = seen; print(seen.decode(), flush=True)`;
const FROM_FIXED_PORT = `
import socket, sys
s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 4011)); s.settimeout(5)
s.sendto(b'x', (sys.argv[1], 7000)); print(s.recv(100).decode())`;
/** Prints the servers whose address is readable in a frame. */
const CAPTURE = `
import socket, sys
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3)); s.bind(('wan0', 3)); print('ready', flush=True)
while True:
    frame = s.recv(100)[:54]
    for a in sys.argv[1:]:
        if socket.inet_pton(socket.AF_INET6 if ':' in a else socket.AF_INET, a) in frame[22:]: print(a, flush=True)`;

t.test('a branch reaches the internet through the hub', { timeout: 600_000 }, async (t) => {
  const s = await createSites(t, { rome: 'public', hq: 'public', dr: 'public' });
  const { lab, names } = s;
  const client = s.lanOf('rome').host;
  async function start(host: string, program: string) {
    const one = lab.spawn(host, ['python3', '-S', '-c', program, ...ADDRESSES]);
    await within('a witness starts', async () => one.output().includes('ready'));
    return one;
  }
  for (const address of ADDRESSES) await lab.exec('core', ['ip', 'address', 'add', address, 'dev', 'lo']);
  const server = await start('core', SERVER);
  await s.call('hq', 'PUT', '/v1/cluster/admission', { invitation_required: true });
  await s.call('hq', 'PUT', `/v1/peers/${s.idOf('rome')}`, { role: 'limited' });
  // The sites do not list their IPv6 prefixes, as with one that the provider delegates.
  for (const name of names)
    await s.call('hq', 'POST', '/v1/sites', {
      name,
      gateway_ids: [s.idOf(name)],
      networks: [s.lanOf(name).network],
    });
  await s.call('hq', 'POST', '/v1/sites/connect', { standby_hub: 'dr' });

  async function seen(from: string, address: string, protocol: string) {
    const { code, stdout } = await lab.exec(from, ['python3', '-S', '-c', CLIENT, address, protocol], {
      check: false,
    });
    if (code !== 0) return undefined;
    return (protocol === 'ping' ? server.output() : stdout).trim().split('\n').at(-1);
  }
  async function appearsAs(host: string, servers = INTERNET, from = client): Promise<void> {
    for (const family of FAMILIES)
      for (const protocol of ['tcp', 'udp', 'ping'])
        await within(
          `${protocol} from ${from} to ${servers[family]} comes from ${host}`,
          async () => (await seen(from, servers[family], protocol)) === lab.host(host).address[family],
        );
    t.pass(`${from} appears as ${host} at ${servers.ipv4} and ${servers.ipv6}`);
  }
  const set = (way: string) => s.arctic('hq', 'sites', 'update', 'rome', '--internet-through', way, '--yes');
  const blocks = async (site: string, command: string) => {
    const { stdout } = await s.arctic(site, command, '--json');
    return stdout.includes('host-firewall-blocks-internet');
  };

  // These chains connect the sites, and nothing else.
  for (const hub of ['hq', 'dr'])
    await lab.exec(hub, [
      'nft',
      `table inet office { chain routed { type filter hook forward priority 0; policy drop; ct state established,related accept;
        iifname "lan0" accept; iifname "arctun*" oifname "lan0" accept; iifname "arctun*" oifname "arctun*" accept; }; }`,
    ]);
  t.match(await set('hub'), { code: 0, stderr: /chain routed of table inet office drops/ });
  await applied(s.members);
  let line = await start('rome', CAPTURE);
  t.equal(await seen(client, INTERNET.ipv4, 'udp'), undefined, 'the chain does drop the traffic');
  t.strictSame(await Promise.all(['status', 'doctor'].map((command) => blocks('hq', command))), [true, true]);
  for (const hub of ['hq', 'dr']) {
    const warning = async () =>
      (await s.call(hub, 'GET', '/v1/cluster/status')).conditions.find(
        ({ code }) => code === 'host-firewall-blocks-internet',
      );
    const { steps } = await within(`${hub} names its chain`, warning);
    await lab.exec(hub, ['sh', '-c', steps[0].command]);
    await within('the remedy ends the warning', async () => !(await warning()));
  }

  await appearsAs('hq');
  t.equal(await s.send('rome', 'hq', 'tcp'), s.lanOf('rome').address, 'the sites keep their own connection');
  for (const address of Object.values(PRIVATE))
    t.strictSame(
      await Promise.all(['tcp', 'udp', 'ping'].map((protocol) => seen(client, address, protocol))),
      [undefined, undefined, undefined],
      `${address} is out of reach`,
    );
  const which = async (to: string) =>
    JSON.parse((await s.arctic('rome', 'which', to, '--json')).stdout).verdict.traffic;
  t.strictSame([await which(INTERNET.ipv6), await which(PRIVATE.ipv4)], ['carried', 'refused']);
  const route = (...argv: string[]) =>
    s.arctic('hq', 'routes', ...argv, '--service', 'rome-internet', '--yes');
  for (const cidr of [`${ROUTED.ipv4}/32`, `${ROUTED.ipv6}/128`])
    t.match(await route('add', '--dest-cidr', cidr), { code: 0 });
  await appearsAs('hq', ROUTED);
  for (const number of ['3', '4']) t.match(await route('delete', number), { code: 0 });
  await applied(s.members);
  t.equal(await seen(client, ROUTED.ipv4, 'tcp'), undefined, 'a route opens them only while it exists');
  t.equal(line.output().trim(), 'ready', 'nothing is readable');

  await appearsAs('rome', INTERNET, 'rome');
  await appearsAs('rome', PRIVATE, 'rome');
  t.match(line.output(), INTERNET.ipv6, "the capture does see the gateway's own traffic");
  t.strictSame(await Promise.all(['rome', 'hq'].map(s.complaints)), [[], []]);

  line = await start('rome', CAPTURE);
  await lab.setInterface('hq', 'wan0', 'down');
  await appearsAs('dr');
  await lab.exec('core', [
    'nft',
    'table inet apart { chain lines { type filter hook forward priority 0; policy drop; }; }',
  ]);
  for (const protocol of ['tcp', 'udp']) t.equal(await seen(client, INTERNET.ipv4, protocol), undefined);
  t.equal(line.output().trim(), 'ready', 'nothing is readable without the hubs');
  await appearsAs('rome', INTERNET, 'rome');
  await lab.exec('core', ['nft', 'delete table inet apart']);

  t.match(await s.arctic('dr', 'sites', 'update', 'rome', '--internet-through', 'uplink', '--yes'), {
    code: 0,
  });
  await appearsAs(client);
  await appearsAs(client, PRIVATE);

  await lab.exec('rome', [
    'nft',
    `table ip office { chain hide { type nat hook postrouting priority 100; oifname wan0 masquerade; };
      chain left { type filter hook postrouting priority 2147483647; oifname wan0 ip saddr ${s.lanOf('rome').address} counter; }; }`,
  ]);
  const setAtStandby = (way: string) =>
    s.arctic('dr', 'sites', 'update', 'rome', '--internet-through', way, '--yes');
  await setAtStandby('hub');
  await appearsAs('dr');
  const call = lab.spawn(client, ['python3', '-S', '-c', CALL, INTERNET.ipv4]);
  const isSeenAs = (host: string) => async () => call.output().endsWith(`${lab.host(host).address.ipv4}\n`);
  await within('a call runs through the standby', isSeenAs('dr'));
  const ask = async () =>
    (await lab.exec(client, ['python3', '-S', '-c', FROM_FIXED_PORT, INTERNET.ipv4])).stdout.trim();
  t.equal(await ask(), lab.host('dr').address.ipv4);
  await setAtStandby('uplink');
  await within('the call goes on over the uplink', isSeenAs('rome'));
  await applied([s.memberOf('rome')]);
  t.equal(await ask(), lab.host('rome').address.ipv4, 'so does a flow that had sent one datagram');
  t.match(
    (await lab.exec('rome', ['nft', 'list chain ip office left'])).stdout,
    'packets 0 ',
    'never with its private source',
  );
});

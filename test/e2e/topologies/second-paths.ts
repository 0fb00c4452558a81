/**
 * A standby hub and a direct link on real hosts, with drawn partial partitions. The witnesses are the addresses that servers see, the
 * records of phones, and a provider that counts private packets.
 */
import type { Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { pairOf, pairsAmong, wayOf } from '../../cluster/second-path-model.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { applied } from '../scenes/barrier.ts';
import { sourceSeen } from '../scenes/source-echo.ts';
import { ONE_WAY_RULES, startPhones } from './phones.ts';
import { createSites, within } from './site.ts';

const BRANCHES = ['a', 'b'];
/** Keeps one UDP flow running, and prints a line for each answer. */
const CALL = `
import socket, sys, time
s = socket.socket(type=socket.SOCK_DGRAM); s.connect((sys.argv[1], 7000)); s.settimeout(0.1)
while True:
    try: s.send(b'x'); print(s.recv(100).decode(), flush=True)
    except OSError: pass
    time.sleep(0.1)`;
const CONNECT = `import errno, socket, sys
s = socket.socket(); s.settimeout(3); print(errno.errorcode.get(s.connect_ex((sys.argv[1], 7000)), 'open'))`;

/** @param release sets the sites up, and stays on both branches */
export async function takeSecondPaths(t: Test, release?: string): Promise<void> {
  const s = await createSites(
    t,
    { a: 'public', hq: 'public', b: 'public', dr: 'public' },
    { programOf: async () => (release ? releaseCommand(release) : arcticCommand()) },
  );
  const { lab, names } = s;
  const ordered = pairsAmong(names).flatMap((pair) => [pair, pair.toReversed()]);
  await s.call('hq', 'PUT', '/v1/cluster/admission', { invitation_required: true });
  for (const peer of BRANCHES) await s.call('hq', 'PUT', `/v1/peers/${s.idOf(peer)}`, { role: 'limited' });
  const ipv6Of = (name: string) => lab.host(s.lanOf(name).host).address.ipv6.replace(/\w+$/, '/64');
  for (const name of names)
    await s.call('hq', 'POST', '/v1/sites', {
      name,
      gateway_ids: [s.idOf(name)],
      networks: [s.lanOf(name).network, ipv6Of(name)],
    });
  await s.call('hq', 'POST', '/v1/sites/connect', { standby_hub: 'dr' });
  for (const rule of ONE_WAY_RULES) await s.call('hq', 'POST', '/v1/access-rules', rule);
  const layout = { hub: 'hq', standby: 'dr', links: new Set<string>() };
  // A cluster with two versions can't rearrange its sites, so the link comes before the upgrade.
  if (release) {
    t.match(await s.arctic('hq', 'sites', 'link', 'a', 'b'), { code: 0 });
    layout.links.add(pairOf('a', 'b'));
    await applied(s.members);
    for (const name of ['hq', 'dr']) {
      await s.memberOf(name).agent.stop();
      await lab.startAgent(name, { program: arcticCommand(), env: { ADVERTISE_ADDRESS: '' } });
    }
  }
  await applied(s.members);
  const lans = names.map((name) => s.lanOf(name).network).join();
  await lab.exec('core', [
    'nft',
    `table inet provider { chain lans { type filter hook forward priority -10; ip daddr { ${lans} } goto plain; ip6 daddr { ${names.map(ipv6Of)} } goto plain; }; chain plain { counter drop; }; }`,
  ]);
  const calls = new Map(
    ordered.map(([from, to]) => [
      `${from} ${to}`,
      lab.spawn(s.lanOf(from).host, ['python3', '-S', '-c', CALL, s.lanOf(to).address]),
    ]),
  );

  async function cut(...pairs: (readonly string[])[]): Promise<void> {
    const rules = pairs.flatMap((pair) =>
      (['ipv4', 'ipv6'] as const).map((family) => {
        const [ip, ends] = [
          family === 'ipv4' ? 'ip' : 'ip6',
          pair.map((site) => lab.host(site).address[family]).join(),
        ];
        return `${ip} saddr { ${ends} } ${ip} daddr { ${ends} } drop;`;
      }),
    );
    await lab.exec('core', [
      'nft',
      `add table inet apart; delete table inet apart; table inet apart { chain lines { type filter hook forward priority 0; ${rules.join(' ')} }; }`,
    ]);
  }

  /** Every flow that the model lets through goes on, and new connections keep their client's address. */
  async function carriesWithout(...pairs: (readonly string[])[]): Promise<void> {
    await cut(...pairs);
    const isCut = (a: string, b: string) => pairs.some(([x, y]) => pairOf(x, y) === pairOf(a, b));
    await Promise.all(
      ordered
        .filter(([from, to]) => wayOf(layout, isCut, from, to))
        .map(async ([from, to]) => {
          const [client, call] = [s.lanOf(from), calls.get(`${from} ${to}`)];
          const before = call.output().length;
          await within(
            `the call from ${from} to ${to} goes on`,
            async () => call.output().slice(before).split(client.address).length > 3,
          );
          await within(
            `TCP from ${from} to ${to}`,
            async () => (await sourceSeen(lab, client.host, s.lanOf(to).address, 'tcp')) === client.address,
          );
        }),
    );
    t.pass(`without ${pairs.map((pair) => pair.join('-')).join(', ') || 'a fault'}`);
  }
  const exitOf = async (site: string, name: string) => {
    const { services } = await s.call(site, 'GET', '/v1/services');
    const { carried_by } = await s.call(
      site,
      'GET',
      `/v1/services/${services.find((one) => one.name === name).id}`,
    );
    return names.find((one) => s.idOf(one) === carried_by?.peer_id);
  };
  /** @param member decides, and must not need the head office */
  async function holdsRule(member: string, where: string): Promise<void> {
    if (release) return;
    const connect = async () =>
      (
        await lab.exec(s.lanOf('a').host, ['python3', '-S', '-c', CONNECT, s.lanOf('b').address])
      ).stdout.trim();
    const rule = { action: 'deny', from: ['a'], to: ['b'], protocol: 'tcp', ports: '7000' };
    const { key } = await s.call(member, 'POST', '/v1/access-rules', rule);
    await t.resolves(
      within('the rule refuses', async () => (await connect()) === 'ECONNREFUSED'),
      `a rule holds ${where}`,
    );
    await s.call(member, 'DELETE', `/v1/access-rules/${key}`);
  }

  const takes = (exit: string, ...services: string[]) =>
    Promise.all(
      services.map((name) =>
        within(`${name} takes ${exit}`, async () => (await exitOf(name.split('-')[0], name)) === exit),
      ),
    );

  await carriesWithout();
  // A gateway of 1.11 changes the port of a flow that moves.
  const phones = release ? undefined : await startPhones(t, s);
  await carriesWithout(['a', 'hq']);
  await phones?.goOn('when a loses the hub');
  await carriesWithout(['a', 'hq'], ['b', 'hq'], ['dr', 'hq']);
  await phones?.goOn('without the hub');
  await holdsRule('dr', 'on the standby');
  await carriesWithout();
  await t.resolves(takes('hq', 'a-hq', 'b-hq'), 'the branches return to the hub');
  await phones?.goOn('when the hub returns');

  t.strictSame(await s.complaints('hq'), []);

  for (const isCut of phones ? [false, true] : []) {
    await s.arctic('hq', 'sites', 'link', 'a', 'b');
    await Promise.all([takes('b', 'a-b'), takes('a', 'b-a')]);
    await phones.goOn('over a new link');
    if (isCut) {
      await cut(['a', 'b']);
      await phones.goOn('when the link fails');
    }
    await s.arctic('hq', 'sites', 'unlink', 'a', 'b');
    await applied(s.members);
    await phones.goOn('when the link is removed');
  }
  await phones?.stop();

  await cut(['a', 'b']);
  if (!release)
    t.match(await s.arctic('hq', 'sites', 'link', 'a', 'b'), { code: 0, stderr: /takes the hub meanwhile/ });
  layout.links.add(pairOf('a', 'b'));
  await carriesWithout(['a', 'b']);
  await carriesWithout(
    ...BRANCHES.flatMap((branch) => [
      [branch, 'hq'],
      [branch, 'dr'],
    ]),
  );
  await cut();
  await holdsRule('hq', 'on the direct link');
  for (const seed of seeds('1')) {
    const { fraction } = seededRandom(seed);
    for (let round = 0; round < 2; round += 1)
      await carriesWithout(...pairsAmong(names).filter(() => fraction() < 0.4));
  }
  t.match(
    (await lab.exec('core', ['nft', 'list table inet provider'])).stdout,
    'packets 0 ',
    'nothing is readable',
  );
}

/** A limited branch with two gateways. The witnesses are the addresses that servers see, and a provider that counts private packets. */
import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { openConnection } from '../scenes/open-connection.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';
import { createSites, within } from './site.ts';

const SHARED = '10.91.1.254';
const OWN = { a: '10.91.1.1', b: '10.91.1.12' };

t.test('traffic follows the gateway that holds the shared address', { timeout: 300_000 }, async (t) => {
  const s = await createSites(t, { a: 'public', hq: 'public', b: 'public' });
  const { lab } = s;
  const [branch, hq] = ['a', 'hq'].map(s.lanOf);
  const sh = async (host, script) => (await lab.exec(host, ['sh', '-ec', script])).stdout;
  // The branch's LAN host is its switch too.
  await sh('b', 'ip link del lan0');
  // Otherwise it would reply to ARP on a port that has left the bridge.
  await sh(branch.host, 'echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore');
  await sh(
    branch.host,
    `ip link add eth1 type veth peer name lan0 netns ${lab.host('b').namespace}; ip link add br0 up type bridge; ip address flush dev eth0
     ip link set eth0 master br0; ip link set eth1 up master br0
     ip address add ${branch.address}/24 dev br0; ip route add default via ${SHARED}`,
  );
  await sh('b', `ip link set lan0 up; ip address add ${OWN.b}/24 dev lan0`);
  await sh('a', `ip address add ${SHARED}/24 dev lan0`);
  await startSourceEcho(lab, 'b');

  const connect = (name, gateways, { network }, more = {}) =>
    s.call('hq', 'POST', '/v1/sites', {
      name,
      gateway_ids: gateways.map(s.idOf),
      networks: [network],
      ...more,
    });
  await s.call('hq', 'PUT', '/v1/cluster/admission', { invitation_required: true });
  for (const peer of ['a', 'b']) await s.call('hq', 'PUT', `/v1/peers/${s.idOf(peer)}`, { role: 'limited' });
  await connect('hq', ['hq'], hq);
  const { id } = await connect('branch', ['a', 'b'], branch, { shared_address: SHARED });
  await s.call('hq', 'POST', '/v1/sites/connect');
  await applied(s.members);
  await lab.exec('core', [
    'nft',
    `table inet provider { chain lans { type filter hook forward priority -10; ip daddr { ${branch.network}, ${hq.network} } counter drop; }; }`,
  ]);

  async function passesThrough(gateway) {
    await within(`${gateway} is active`, async () =>
      (await s.call('hq', 'GET', `/v1/sites/${id}`)).gateways.some(
        (one) => one.is_active && one.id === s.idOf(gateway),
      ),
    );
    for (const [from, to] of [
      [branch, hq],
      [hq, branch],
    ])
      for (const protocol of ['tcp', 'udp'])
        await within(
          `${protocol} from ${from.host} through ${gateway}`,
          async () => (await sourceSeen(lab, from.host, to.address, protocol)) === from.address,
        );
  }
  async function move(from, to) {
    await sh(from, `ip address del ${SHARED}/24 dev lan0`);
    await sh(to, `ip address add ${SHARED}/24 dev lan0`);
    await sh(branch.host, 'ip neighbour flush all');
    await passesThrough(to);
  }

  await passesThrough('a');
  t.equal(await sourceSeen(lab, hq.host, OWN.b, 'udp'), undefined, 'the standby has no way to answer');
  await sh('a', `ip route replace ${hq.network} via ${OWN.b}`);
  await sh('b', `ip route replace ${hq.network} via ${OWN.a}`);
  t.equal(await sourceSeen(lab, hq.host, OWN.b, 'tcp'), hq.address, 'with the routes of the manual it has');
  const send = await openConnection(lab, branch.host, hq.address);
  await t.resolves(move('a', 'b'), 'both agents run');
  t.equal(await send(), 'ECONNRESET', 'the new holder resets a connection of the former one');

  // The standby's switch port dies, so its keepalived would take the address too.
  const claims = async () =>
    (await s.call('hq', 'GET', '/v1/events?type=peer.gateway_activated')).events.length;
  const before = await claims();
  await sh(branch.host, 'ip link set eth0 nomaster');
  await sh('a', `ip address add ${SHARED}/24 dev lan0`);
  await within('both have claimed the address', async () => (await claims()) === before + 2);
  await t.resolves(passesThrough('b'), 'the gateway that reaches the LAN prevails');
  await sh('a', `ip address del ${SHARED}/24 dev lan0`);
  await sh(branch.host, 'ip link set eth0 master br0');

  await s.memberOf('b').agent.stop();
  await t.resolves(move('b', 'a'), 'the former holder is down');
  t.match(await sh('core', 'nft list table inet provider'), 'packets 0 ');
});

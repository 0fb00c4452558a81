/** The operator changes the declaration under traffic, and peers that meet over IPv6. */
import t from 'tap';
import type { LocalNetwork } from '../../../projections/desired/local-networks.ts';
import { segmentsOf, siteSegments } from '../../../projections/desired/segments.ts';
import { eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { TWO_WIRES } from '../scenes/uplinks.ts';
import { createSite, PATIENCE } from './site.ts';

t.jobs = 2;
t.setTimeout(1_200_000);
const LIMIT = { timeout: 600_000 };

t.test(
  'connections outlive each declaration, and a cleanup after a kill leaves no rule',
  LIMIT,
  async (t) => {
    const site = await createSite(t, { uplinks: { entry: TWO_WIRES } });
    const { agent, identity } = site.member(0);
    const flows = await site.carry('auto');
    const { networks }: { networks: LocalNetwork[] } = await site.call(0, 'GET', '/v1/networks');
    t.same(
      siteSegments(segmentsOf(networks, site.member(1).identity.peer_id)).map((one) => one.interface),
      ['lan0'],
      'no uplink counts as a network of the site',
    );
    for (const uplinks of [[], ['wna0'], ['wan1@10.91.40.254', 'wan0']]) {
      await site.call(0, 'PUT', `/v1/peers/${identity.peer_id}`, { uplinks });
      await site.gossips();
      await flows(`with the uplinks [${uplinks}]`);
    }
    await site.cut('entry/wan0');
    await flows('through the named gateway');
    const run = async (line: string) => (await site.lab.exec('entry', ['sh', '-ec', line])).stdout.trim();
    const redirects = 'net.ipv4.conf.ppp0.send_redirects';
    await run('ip tuntap add ppp0 mode tun; ip address add 10.91.60.7 dev ppp0; ip link set ppp0 up');
    await eventually(
      'the agent sees the interface',
      async () => (await run(`sysctl -n ${redirects}`)) === '0',
    );
    await flows('beside a new interface');
    t.same(await site.recorded('drift.found'), []);
    await run(`sysctl ${redirects}=1`);
    await eventually(
      'a later change is drift',
      async () => (await site.recorded('drift.found')).length > 0,
      PATIENCE,
    );

    agent.kill();
    await agent.process.ended;
    t.match(await operator(site, 0)('agent', '--cleanup'), { code: 0 });
    const left = await site.lab.exec('entry', ['sh', '-c', 'ip rule; ip -6 rule; ip route show table all']);
    t.notMatch(left.stdout, /proto 200|0x41|(lookup|table) (4100|1[01]\d{8})/);
  },
);

t.test('over IPv6', LIMIT, async (t) => {
  const site = await createSite(t, { uplinks: { entry: TWO_WIRES, exit: TWO_WIRES } });
  for (const { agent, identity } of site.members)
    await site.call(0, 'PUT', `/v1/peers/${identity.peer_id}`, {
      address: `[${agent.host.address.ipv6}]:8080`,
    });
  await site.gossips();
  await site.lab.exec('core', ['sysctl', '-qw', 'net.ipv4.ip_forward=0']);
  const flows = await site.carry('auto');
  await site.cut('entry/wan0', 'exit/wan0');
  await flows('over the second lines');
  await site.gossips();
});

/**
 * Both agents stand beside their routers, which have a plain static route to them. The branch is behind NAT, so the hub's dials to
 * its private address come back. The witnesses are the hub's sockets, the router's counter and the addresses that servers see.
 */
import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { FAR, makeOneArmed, NEAR } from '../scenes/one-armed.ts';
import { operator } from '../scenes/operator.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';

const PUBLIC = { hub: '203.0.113.10', branch: '198.51.100.10' };

t.test('connected sites with a static route on each router', { timeout: 300_000 }, async (t) => {
  const cluster = await createCluster({
    agents: ['entry', 'exit', 'spare'],
    join: false,
    envOf: async ({ name }) => (name === 'exit' ? { ADVERTISE_ADDRESS: `${PUBLIC.hub}:8080` } : {}),
  });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const [branch, hub] = [member(0), member(1)];
  await member(2).agent.stop();
  await makeOneArmed(lab);
  const sh = async (host, script) => (await lab.exec(host, ['sh', '-ec', script])).stdout;
  // `core` is both routers and the internet. Each router's routes have a table of their own.
  await sh(
    'core',
    `nft 'table ip routers {
       chain inward { type nat hook prerouting priority -100; ip daddr ${PUBLIC.hub} dnat to ${FAR.exit}; }
       chain internet { type filter hook prerouting priority 0; ct status dnat meta mark set 1; }
       chain outward { type nat hook postrouting priority 100; ct status dnat snat to ${PUBLIC.branch}; }
       chain returned { type filter hook forward priority 0; ip saddr ${FAR.exit} ip daddr ${NEAR.entry} tcp dport 61000 tcp flags syn counter; }
     }'
     ip rule add pref 10 fwmark 1 lookup main
     ip rule add pref 20 iif lan0 lookup 100; ip route add ${FAR.network} via ${NEAR.entry} table 100
     ip rule add pref 21 iif lan1 lookup 101; ip route add ${NEAR.network} via ${FAR.exit} table 101
     ip rule add pref 22 from ${NEAR.router} iif lo lookup 100; ip rule add pref 23 from 10.91.21.254 iif lo lookup 101
     for name in all lan0 lan1; do echo 0 >/proc/sys/net/ipv4/conf/$name/send_redirects; done`,
  );
  await Promise.all(['client', 'server'].map((host) => startSourceEcho(lab, host)));
  await callerOf(branch)('POST', '/v1/peers', { address: `${PUBLIC.hub}:8080` });
  const call = callerOf(hub);
  await eventually('the hub knows the branch', () => call('GET', `/v1/peers/${branch.identity.peer_id}`));
  for (const [name, { identity }, { network }] of [
    ['hq', hub, FAR],
    ['branch', branch, NEAR],
  ])
    await call('POST', '/v1/sites', { name, gateway_ids: [identity.peer_id], networks: [network] });
  await call('POST', '/v1/sites/connect');
  await applied([branch, hub]);

  const seen = () =>
    Promise.all(
      ['tcp', 'udp'].flatMap((protocol) => [
        sourceSeen(lab, 'client', FAR.server, protocol),
        sourceSeen(lab, 'server', NEAR.client, protocol),
      ]),
    );
  const KEPT = [NEAR.client, FAR.server, NEAR.client, FAR.server];
  const returned = async () =>
    Number(/packets (\d+)/.exec(await sh('core', 'nft list chain ip routers returned'))[1]);
  const intercepted = () => sh('exit', `ss -Htn src ${NEAR.entry}:61000`);
  /** Traffic must keep flowing while the hub dials the branch three more times. */
  async function outlastDials(witness) {
    const enough = (await returned()) + 3;
    do {
      await witness();
      if (`${await seen()}` !== `${KEPT}`) return false;
    } while ((await returned()) < enough);
    return true;
  }
  await eventually('both directions are carried', async () => `${await seen()}` === `${KEPT}`, 60_000);

  const own = [];
  t.ok(await outlastDials(async () => own.push(await intercepted())), 'traffic is carried');
  t.equal(own.join(''), '', 'the hub has intercepted none of its own connections');
  for (const at of [0, 1]) {
    const { findings } = JSON.parse((await operator(cluster, at)('doctor', '--json')).stdout);
    t.same(
      findings.filter(({ code }) => /^(peer|service|traffic)-/.test(code)),
      [],
    );
  }

  await sh('core', `nft add rule ip routers outward ip saddr ${FAR.exit} oifname lan1 masquerade`);
  await eventually('such a dial is under way', async () => (await intercepted()) !== '', 60_000);
  const until = Date.now() + 8_000;
  while (Date.now() < until) t.same(await seen(), KEPT, 'the link that the branch has opened stays');
});

/** A gateway forgets its connections. The witnesses are the clients at both sites, and a provider that counts private packets. */
import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { openConnection } from '../scenes/open-connection.ts';
import { sourceSeen } from '../scenes/source-echo.ts';
import { createSites, within } from '../topologies/site.ts';

t.test('open connections are reset after a power cut', { timeout: 300_000 }, async (t) => {
  const s = await createSites(t, { paris: 'public', hq: 'public' });
  const { lab } = s;
  const [branch, hq] = [s.lanOf('paris'), s.lanOf('hq')];
  const sh = async (host: string, script: string) => (await lab.exec(host, ['sh', '-ec', script])).stdout;
  for (const name of ['hq', 'paris'])
    await s.call('hq', 'POST', '/v1/sites', {
      name,
      gateway_ids: [s.idOf(name)],
      networks: [s.lanOf(name).network],
    });
  await s.call('hq', 'POST', '/v1/sites/connect');
  await applied(s.members);
  await lab.exec('core', [
    'nft',
    `table inet provider { chain lans { type filter hook forward priority -10; ip daddr { ${branch.network}, ${hq.network} } counter drop; }; }`,
  ]);
  const directions = [
    [branch, hq],
    [hq, branch],
  ] as const;
  async function connected(): Promise<void> {
    for (const [from, to] of directions)
      await within(
        `TCP from ${from.host}`,
        async () => (await sourceSeen(lab, from.host, to.address, 'tcp')) === from.address,
      );
  }

  async function fatesAfterPowerCut(): Promise<string[]> {
    await connected();
    const open = await Promise.all(
      directions.map(([from, to]) => openConnection(lab, from.host, to.address)),
    );
    await sh(
      'paris',
      `nft 'table inet dark { chain out { type filter hook postrouting priority -500; drop; }; }'`,
    );
    const agent = lab.agents.findLast(({ host }) => host.name === 'paris');
    agent?.kill();
    await agent?.process.ended;
    await sh('paris', 'ss -Kt state connected; conntrack -F; nft delete table inet dark');
    await lab.startAgent('paris');
    await connected();
    return Promise.all(open.map((send) => send()));
  }

  t.same(
    await fatesAfterPowerCut(),
    ['ECONNRESET', 'ECONNRESET'],
    'the head office lies on the default route',
  );
  const provider = lab.host('paris').address.ipv4.replace(/\d+$/, '254');
  await sh('paris', `ip route add ${hq.network} via ${provider}`);
  t.same(await fatesAfterPowerCut(), ['ECONNRESET', 'ECONNRESET'], 'it has a route of its own');
  t.match(await sh('core', 'nft list table inet provider'), 'packets 0 ');
});

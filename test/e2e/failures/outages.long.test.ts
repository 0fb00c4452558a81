/** Outages that take long to stage: a full disk, an expired license, a blocked tunnel port. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { createMovableClock, type MovableClock } from '../../../ops/lab/movable-clock.ts';
import { mountSmallDisk } from '../../fault/tmpfs.ts';
import { TUNNEL_LINKS } from '../scenes/closed-ports.ts';
import { type ClusterOptions, callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { SERVER_ROUTES, serve, watchLine } from '../scenes/watched-line.ts';

const [CARRIED, DIRECT] = ['10.91.3.1', '10.91.1.2'];
const LONG = { timeout: 400_000 };

async function createService(t: Test, settings: object, options: ClusterOptions = {}) {
  const cluster = await createCluster(options);
  t.teardown(() => cluster.lab.destroy());
  const call = callerOf(cluster.member(0));
  const target_peer_id = cluster.member(1).identity.peer_id;
  const { id } = JSON.parse(
    await call('POST', '/v1/services', { name: 'web', target_peer_id, on_failure: 'direct', ...settings }),
  );
  await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
  const server = await serve(cluster.lab);
  await server.gives(CARRIED, 'udp');
  const run = operator(cluster, 0);
  const prints = async (...argv: string[]) => (await run(...argv)).stdout.replace(/\s+/g, ' ');
  return { ...cluster, ...server, call, prints, path: `/v1/services/${id}` };
}

t.test('a full disk stops neither failover nor return, and leaks nothing', LONG, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'arctic-full-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const disk = mountSmallDisk(t, directory, 16);
  const envOf = async ({ name }: { name: string }) => (name === 'entry' ? { DATA_DIR: disk.path } : {});
  const { lab, member, call, path, gives } = await createService(t, {}, { envOf });
  let renames = 0;
  const fill = async () => {
    disk.fill();
    const rename = () => call('PUT', path, { name: `web-${++renames}` }).catch(String);
    await eventually('the log is full', async () => /disk is full/.test(await rename()), 60_000);
  };
  const switches = async () =>
    (await call('GET', '/v1/events?limit=500')).match(/service\.(un)?reachable/g) ?? [];

  await fill();
  await member(1).agent.stop();
  for (const protocol of ['tcp', 'udp'] as const) await gives(DIRECT, protocol);
  t.match(JSON.parse(await call('GET', path)).unreachable, { reason: String });
  const exit = await lab.startAgent('exit');
  for (const protocol of ['tcp', 'udp'] as const) await gives(CARRIED, protocol);
  t.notMatch((await switches()).join(), 'service.reachable', 'the log had no room');
  disk.free();
  await eventually('the events are appended', async () => (await switches()).length === 2);
  t.strictSame(await switches(), ['service.unreachable', 'service.reachable']);
  const { periods } = JSON.parse(await call('GET', `/v1/history?of=${path.split('/').at(-1)}`));
  // A connection may have failed before the first event that found no room.
  const first = periods.find(({ cause }: { cause: string }) => cause !== 'failed');
  t.match(first, { traffic: 'unknown', cause: 'log_stalled' }, 'those events are dated too late');

  await call('PUT', path, { on_failure: 'reject' });
  await call('POST', '/v1/cluster/sync', {});
  const { nothingLeaked } = await watchLine(t, lab);
  await fill();
  await exit.stop();
  await eventually('noticed', async () => JSON.parse(await call('GET', path)).unreachable !== null, 60_000);
  await nothingLeaked('exit gone');
  await member(0).agent.stop();
  await nothingLeaked('entry stopped');
});

for (const FIREWALL_OWNER of ['1', '0'])
  t.test(
    `transparent, FIREWALL_OWNER=${FIREWALL_OWNER}: kills and an expired license leak nothing`,
    LONG,
    async (t) => {
      const clocks = new Map<string, MovableClock>();
      const envOf = (host: string) => ({ FIREWALL_OWNER, ...clocks.get(host)?.env });
      const { lab, members, gives } = await createService(
        t,
        { on_failure: 'reject', requires_interface: true, fully_transparent: true },
        {
          async envOf({ name, directory }) {
            clocks.set(name, await createMovableClock(directory));
            return envOf(name);
          },
        },
      );
      await gives('10.91.1.2', 'tcp');
      const { nothingLeaked } = await watchLine(t, lab);
      for (const { agent } of members.toReversed()) {
        const { name } = agent.host;
        await nothingLeaked('carried');
        agent.kill();
        await nothingLeaked(`${name} killed`);
        await lab.startAgent(name, { env: envOf(name) });
        await gives(CARRIED, 'udp');
      }
      for (const clock of clocks.values()) clock.pass(140 * 86_400_000);
      await gives(CARRIED, 'udp');
      await nothingLeaked('license expired');
      const latest = lab.agents.at(-1);
      if (latest === undefined) throw new Error('no agent was started');
      await latest.stop();
      await lab.startAgent('entry', { env: envOf('entry') });
      await gives(CARRIED, 'udp');
      await nothingLeaked('restarted with an expired license');
    },
  );

t.test(
  'a tunnel that is blocked in one direction, and gets no link: other protocols follow on_failure',
  LONG,
  async (t) => {
    const { lab, call, path, ask, gives, prints } = await createService(
      t,
      {},
      { env: { TUNNEL_PORT: '4500' } },
    );
    const block = (host: string) =>
      lab.exec(host, [
        'nft',
        'table inet block { chain in { type filter hook input priority 0; udp dport 4500 drop; udp sport 4500 drop; }; }',
      ]);
    // These rules stay, because a link that came up between two blocks would carry the tunnel through the second.
    for (const host of ['exit', 'entry'])
      await lab.exec(host, [
        'nft',
        `table inet links { chain in { type filter hook input priority 0; ${TUNNEL_LINKS} drop; }; }`,
      ]);
    const onOldFlow = () => ask('udp', undefined, 'client', 7002);
    t.equal(await onOldFlow(), CARRIED);
    for (const host of ['exit', 'entry']) {
      await block(host);
      const blockedAt = Date.now();
      await gives(DIRECT, 'udp');
      t.comment(`blocked on the ${host}: UDP went directly after ${Date.now() - blockedAt} ms`);
      t.match(await onOldFlow(), /^10\./, 'a flow that began in the tunnel is answered too');
      t.equal(await ask('tcp'), CARRIED);
      t.match(await prints('services', 'list'), /web .* tcp-only/);
      t.match(
        await prints('services', 'get', 'web'),
        /non-TCP traffic bypassed and NOT encrypted since .*UDP port 4500 of 10.91.2.2 does not respond/,
      );
      t.match(await prints('doctor'), /service web carries only TCP.*Open UDP 4500/);
      await lab.exec(host, ['nft', 'delete table inet block']);
      await eventually(
        'resumed',
        async () => JSON.parse(await call('GET', path)).status.iptun.state === 'applied',
      );
      await gives(CARRIED, 'udp');
    }

    // A second service with `direct` makes the entry bypass the tunnel that both share.
    const { target_peer_id } = JSON.parse(await call('PUT', path, { on_failure: 'reject' }));
    await call('POST', '/v1/services', { name: 'other', target_peer_id, on_failure: 'direct' });
    const { nothingLeaked } = await watchLine(t, lab);
    await block('exit');
    await gives('EPERM', 'udp', undefined, 'entry');
    await nothingLeaked('reject');
  },
);

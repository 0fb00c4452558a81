/** Five causes slow a service down. The next day, `history --at` on a third host names each one. */
import { readFileSync } from 'node:fs';
import { setPriority } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { threadsOf } from '../../../ops/bench/cpu-quota.ts';
import { compileTool } from '../../../ops/lab/build-tools.ts';
import { createMovableClock } from '../../../ops/lab/movable-clock.ts';
import { dial } from '../../kernel/tcp-ends.ts';
import { callerOf, createCluster, eventually, obtainToken } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';

const DAY_MS = 86_400_000;
/** Five readings, so that one odd reading decides nothing. */
const STAGED_MS = 10_000;
const PORTS = { full: 9000, capped: 9001, trickle: 9002, lossy: 9003, busy: 9004 };
type Name = keyof typeof PORTS;

t.test('why it was slow yesterday', { timeout: 300_000 }, async (t) => {
  const clock = await createMovableClock(t.testdir());
  // Only the line of `far` is long and slow.
  const cluster = await createCluster({
    agents: ['entry', 'far', 'near'],
    sites: true,
    link: { rateMbit: 10, delayMs: 15, queueMs: 100 },
    env: clock.env,
  });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const site = siteOf(lab, member(0), member(1));
  const load = await compileTool('loadtool');
  const serverOf = (name: Name) => (name === 'busy' ? 'near-lan' : 'server');
  const addressOf = (name: Name) => lab.host(serverOf(name)).address.ipv4;

  const tomorrow = (Math.floor(Date.now() / DAY_MS) + 1) * DAY_MS;
  const setClock = (ms: number) => clock.shiftWall(ms - Date.now());
  const signIn = async (index: number) => {
    const { agent, identity } = member(index);
    const token = await obtainToken(agent, identity.client_id, identity.client_secret);
    return { ...member(index), token };
  };
  const ids = new Map<Name, string>();
  for (const [name, port] of Object.entries(PORTS) as [Name, number][]) {
    const call = callerOf(member(0));
    const settings = {
      name,
      target_peer_id: member(name === 'busy' ? 2 : 1).identity.peer_id,
      bandwidth_limit_mbps: name === 'capped' ? 1 : 0,
    };
    const { id } = JSON.parse(await call('POST', '/v1/services', settings));
    const route = { priority: 100, dest_cidr: `${addressOf(name)}/32`, protocol: 'tcp', ports: `${port}` };
    await call('POST', `/v1/services/${id}/routes`, { routes: [route] });
    ids.set(name, id);
    if (name !== 'trickle') lab.spawn(serverOf(name), [load, 'serve', `${port}`]);
  }
  t.teardown(
    await site.serve('server', PORTS.trickle, (socket) => {
      const timer = setInterval(() => socket.write(Buffer.alloc(1_000)), 50);
      socket.on('error', () => {}).on('close', () => clearInterval(timer));
    }),
  );
  for (const one of cluster.members)
    await eventually(
      'every service is applied',
      async () => {
        const { services } = JSON.parse(await callerOf(one)('GET', '/v1/services'));
        const waits = JSON.stringify(services).includes('"pending"');
        return (
          !waits && services.filter(({ route_count }: { route_count: number }) => route_count).length === 5
        );
      },
      60_000,
    );

  /** Loads the services, and moves the clocks to a minute of their own once all of them carry data. */
  async function stage(time: string, names: readonly Name[]): Promise<void> {
    const stops = names.map((name) => {
      if (name === 'trickle') {
        const socket = dial(site.path('client'), addressOf(name), PORTS[name]).resume();
        return () => socket.resetAndDestroy();
      }
      const flows = name === 'busy' ? '8' : '1';
      const client = lab.spawn('client', [load, 'drain', addressOf(name), `${PORTS[name]}`, flows, '300']);
      return () => client.stop();
    });
    let call = callerOf(await signIn(0));
    await eventually(
      'the services carry data',
      async () => {
        const { services } = JSON.parse(await call('GET', '/v1/traffic/clients'));
        return names.every((name) => JSON.stringify(services).includes(`${ids.get(name)}`));
      },
      60_000,
    );
    const minute = `${new Date(tomorrow).toISOString().slice(0, 10)}T${time}`;
    setClock(Date.parse(`${minute}Z`));
    call = callerOf(await signIn(0));
    const path = `/v1/measurements?service=${ids.get('full')}&since=${minute}&until=${minute}`;
    await eventually(
      'the entry has measured',
      async () => JSON.parse(await call('GET', path)).measured_ms >= STAGED_MS,
      60_000,
    );
    setClock(Date.parse(`${minute}Z`) + 120_000);
    await Promise.all(stops.map((stop) => stop()));
  }

  await stage('14:00', ['full', 'capped', 'trickle']);
  // The entry's relay gets a small share of one core, however busy the machine is.
  const core = /Cpus_allowed_list:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1] ?? '0';
  const relays = threadsOf(member(0).agent.process.pid, /^arctic-relay/);
  for (const thread of relays) await lab.exec('entry', ['taskset', '-pc', core, `${thread}`]);
  const rival = lab.spawn('entry', ['taskset', '-c', core, 'sh', '-c', 'while :; do :; done']);
  for (const thread of relays) setPriority(thread, 10);
  await stage('14:10', ['busy']);
  await rival.stop();
  await site.sh(
    'core',
    `nft 'add table inet lossy; add chain inet lossy line { type filter hook forward priority 0; }; add rule inet lossy line iifname wan1 numgen random mod 100 < 25 drop'`,
  );
  await stage('14:20', ['lossy']);
  await site.sh('core', 'nft delete table inet lossy');

  setClock(tomorrow + DAY_MS + 9 * 3_600_000);
  await lab.restartAgent('entry');
  const history = async (index: number, name: Name, time: string): Promise<string> => {
    const { agent, token } = await signIn(index);
    const env = { ...clock.env, HOME: join(agent.host.directory, 'home'), ARCTIC_TOKEN: token };
    const argv = ['history', name, '--at', `yesterday ${time}`];
    return eventually(
      'the entry answers',
      async () => {
        const { stdout } = await lab.cli(agent.host.name, argv, { env });
        if (stdout.includes('returned no measurements')) throw new Error(stdout);
        return stdout;
      },
      60_000,
    );
  };
  const [full, capped, trickle, busy, lossy, gap] = await Promise.all([
    history(2, 'full', '14:00'),
    history(2, 'capped', '14:00'),
    history(2, 'trickle', '14:00'),
    history(1, 'busy', '14:10'),
    history(2, 'lossy', '14:20'),
    history(2, 'full', '16:00'),
  ]);
  t.match(full, /Download: .* limited by the path/);
  t.match(capped, /Download: .* limited by its bandwidth limit/);
  t.match(trickle, /Download: .* limited by the application/);
  t.match(busy, /Download: .* limited by the CPU/);
  t.match(lossy, /Download: .* limited by packet loss/);
  t.match(lossy, /loss [\d.]+ % \(usually [\d.]+ %\)/);
  t.match(full, new RegExp(`Clients: +${lab.host('client').address.ipv4}: download`));
  t.match(capped, /Same link: +service full: download/);
  t.match(gap, /Unknown: +entry has no measurements for this time/);
});

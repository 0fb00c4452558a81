/** The engines of test/simulation/cluster report the same states as the real ones, in the same order and no sooner. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { service, workload } from '../../cluster/plan.ts';
import { withSimulatedCluster } from '../../simulation/cluster/cluster.ts';
import { makeLab } from '../iptun/lab.ts';
import { SERVER, SERVICES, startLab } from './lab.ts';

const PATIENCE_MS = 40_000;
const WELL = { tcp: 'up', kcp: 'up', tunnel: 'up', isSilentOverKcp: false, waiting: 0 };

/** Each row is an act, and the states that follow it, each with the least time that it takes. */
const CONTRACT = [
  ['start', [WELL, 0]],
  [
    'cut',
    [{ tcp: 'suspect' }, 1_000],
    [{ waiting: 1 }, 1_000],
    [{ tcp: 'down' }, 5_000],
    [{ tunnel: 'down', kcp: 'unreachable', isSilentOverKcp: false }, 6_500],
  ],
  ['mend', [WELL, 0]],
  ['blockUdp', [{ tcp: 'up', kcp: 'unreachable', isSilentOverKcp: true }, 3_000]],
  ['mend', [WELL, 0]],
  [
    'killExit',
    [{ tcp: 'suspect' }, 0],
    [{ tcp: 'down' }, 4_500],
    [{ tunnel: 'down', kcp: 'unreachable', waiting: 0 }, 6_500],
  ],
] as const;

/** Gives the breaches. */
async function check({ now, sleep, read, acts }): Promise<string[]> {
  let end = async () => {};
  for (const [act, ...states] of CONTRACT) {
    const began = now();
    end = await (act === 'mend' ? end() : acts[act]?.());
    for (const [wanted, leastMs] of states) {
      const text = `after ${act}: ${JSON.stringify(wanted)}`;
      for (
        let seen = await read();
        Object.keys(wanted).some((key) => seen[key] !== wanted[key]);
        seen = await read()
      ) {
        if (now() - began > PATIENCE_MS) return [`${text}, but ${JSON.stringify(seen)}`];
        await sleep(100);
      }
      if (now() - began < leastMs) return [`${text} already after ${now() - began} ms`];
    }
  }
  return [];
}

const stateOf = (relay, silent, tunnel, exit: string, serviceId: string) => ({
  tcp: relay.carriers[exit]?.phase,
  kcp: relay.kcp[exit]?.state,
  tunnel: tunnel.peers[0]?.phase,
  isSilentOverKcp: silent.length > 0,
  waiting: relay.services[serviceId]?.entry.detail?.suspended ?? 0,
});

t.test('the simulated engines', async (t) => {
  const lan = { hq: 1, shop: 2 };
  const workloads = [workload({ lan }, 10, 7001, service('web', 'shop', 'direct', 'hq'))];
  const plan = {
    sites: ['hq', 'shop'],
    lan,
    lines: ['hq/wan0', 'shop/wan0'],
    standby: [],
    behindNat: [],
    workloads,
  };
  const breaches = await withSimulatedCluster(plan, 1, ({ now, sleep, acts, peers, ids }, world) => {
    const { relay, tunnel } = world.host('shop').run;
    return check({
      now,
      sleep,
      read: () =>
        stateOf(relay.engine.stats(), relay.engine.silentOverKcp(), tunnel.engine.stats(), peers.hq, ids.web),
      acts: {
        cut: () => acts.cut(['hq/wan0']),
        blockUdp: () => acts.closePorts('hq', { udp: true, carrier: false }),
        killExit: () => void acts.stop('hq', 'kill'),
      },
    });
  });
  t.strictSame(breaches, []);
});

t.test('the real engines', async (t) => {
  const [relays, tunnels] = await Promise.all([startLab('auto'), makeLab(t)]);
  t.teardown(() => relays.stop());
  await tunnels.hosts.a.call({ verb: 'review', exit: 'peer_b' });
  await relays.serve(4, 5_000, (socket) => socket.pipe(socket));
  const client = relays
    .dial(SERVER.v4, 5_000)
    .on('error', () => {})
    .resume();
  const talk = setInterval(() => client.write('hello'), 100);
  t.teardown(() => clearInterval(talk));

  async function drop(match: string) {
    const lines = [
      [relays.spaces.exit, 'n0'],
      [tunnels.spaces.b, 'wire0'],
    ] as const;
    const nft = (script: (device: string) => string) =>
      Promise.all(lines.map(([space, device]) => space.exec('nft', script(device))));
    const chain = (hook: string, end: string) =>
      `chain ${hook} { type filter hook ${hook} priority -300; ${end} ${match} drop; }`;
    await nft(
      (device) =>
        `table inet cut { ${chain('prerouting', `iifname ${device}`)}; ${chain('postrouting', `oifname ${device}`)}; }`,
    );
    return () => nft(() => 'delete table inet cut');
  }

  const breaches = await check({
    now: Date.now,
    sleep,
    async read() {
      const [relay, silent] = [await relays.entry.stats(), await relays.entry.call({ verb: 'silent' })];
      return stateOf(relay, silent, await tunnels.hosts.a.stats(), 'exit', SERVICES.plain.id);
    },
    acts: {
      cut: () => drop(''),
      blockUdp: () => drop('meta l4proto udp'),
      killExit: () => Promise.all([relays.exit.kill(), tunnels.hosts.b.kill()]),
    },
  });
  t.strictSame(breaches, []);
});

/** From the engines' measurements to the desired state and the state of a service, under virtual time. */

import t from 'tap';
import { createProjections } from '../../../projections/runner.ts';
import { servicesNow } from '../../../src/api/verdicts.ts';
import { createDesired } from '../../../src/desired-state/desired.ts';
import { createFailover } from '../../../src/desired-state/failover.ts';
import { observed } from '../../../src/desired-state/observed.ts';
import { marksOfServices } from '../../../src/rules/tunnel/desired.ts';
import { recurring } from '../../../src/scheduling/recurring.ts';
import type { PeerId, ServiceId } from '../../../src/vocabulary/brand.ts';
import { followStates } from '../../simulation/changed-peers.ts';
import { createSingle } from '../../simulation/tunnel/single.ts';
import { History, peer } from '../projections/history.ts';
import { MemoryLog } from '../projections/memory-log.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

const [here, paris, rome] = [peer(1), peer(2), peer(3)];
const APPLIED = { state: 'applied', reason: null } as const;

/** `web` says direct and `mail` says reject; both lead to paris. */
function createWorld() {
  const clock = new VirtualClock();
  const log = new MemoryLog();
  const history = new History();
  const append = (): void => log.append(history.events.slice(log.events.length));
  for (const n of [1, 2, 3]) history.member(n);
  const web = history.service(here, 1, here, paris) as ServiceId;
  const mail = history.service(here, 2, here, paris, { on_failure: 'reject' }) as ServiceId;
  append();
  const projections = createProjections({ localPeer: here }, { log, clock });
  projections.start();

  const down = { tcp: new Set<string>(), udp: new Set<string>(), answering: new Set<string>() };
  const line = { probes: 0, passesOneIn: 1 };
  const tunnels = [paris, rome].map((peerId) => ({ peerId, end: createSingle() }));
  recurring(clock, 100, () => {
    for (const { peerId, end } of tunnels) {
      const passes = !down.udp.has(peerId);
      if (passes) end.hear(clock.monotonic());
      end.tick(clock.monotonic(), ({ size }) => {
        const isEcho = size <= 40;
        if (isEcho && peerId === paris) line.probes += 1;
        return passes && (!isEcho || peerId !== paris || line.probes % line.passesOneIn === 0)
          ? 10
          : undefined;
      });
    }
  }).start();
  const statsOf = ({ peerId, end }: (typeof tunnels)[number]) => ({
    peerId,
    endpoint: '192.0.2.2:52968',
    listenPort: 4500,
    heardAgoMs: clock.monotonic() - (end.heardAt ?? 0),
    phase: end.paths.phase,
  });
  const tcpFault = (exit: string) => (down.tcp.has(exit) ? 'TCP port 61000 cannot be reached' : null);
  const exits = () => [paris, rome];
  const tunnelTo = (exit: string) => tunnels.find(({ peerId }) => peerId === exit);
  const events: string[] = [];
  const visits: string[] = [];
  const pending = new Set<string>();
  const { detours, inForce, start } = createFailover({
    clock,
    projections,
    outages: {
      answers: (exit) => down.answering.has(exit),
      review: followStates(exits, (exit) => [tcpFault(exit), down.answering.has(exit)])(),
      faultsOf(service) {
        visits.push(service);
        return { [paris]: tcpFault(paris), [rome]: tcpFault(rome) };
      },
    },
    pathsTo: () => [],
    isPending: (plane) => pending.has(plane),
    tunnel: {
      review(exits) {
        for (const { peerId, end } of tunnels) end.role = exits.has(peerId) ? 'exit' : 'other';
      },
      onDoubt() {},
      port: 51_840,
      statsOf: (exit) => statsOf(tunnelTo(exit)) as never,
      followChanges: followStates(exits, (exit) => [
        tunnelTo(exit).end.paths.phase,
        tunnelTo(exit).end.heardAt,
      ]),
    },
    record: (recorded) => events.push(...recorded.map(({ type }) => type)),
  });
  start();
  const desired = createDesired({ projections, detours, networks: observed([]) });
  const { views } = projections;
  const reconcilers = {
    status: () => [],
    serviceStatus: () => ({ network: APPLIED, firewall: APPLIED, tproxy: APPLIED, iptun: APPLIED }),
  };
  const stateOf = (id: ServiceId) => {
    const service = views.services.get(id);
    const outcomes = { deviations: () => [], totals: () => [] };
    const host = { identity: { peerId: here }, detours: inForce, isClone: () => false };
    return service && servicesNow({ clock, views, reconcilers, outcomes, ...host })(service);
  };
  const bypassed = () => ({
    tcp: desired.part('firewall').services.flatMap(({ rests, service_id }) => (rests ? [service_id] : [])),
    udp: desired.part('iptun').peers.flatMap(({ rests, peer_id }) => (rests ? [peer_id] : [])),
  });
  return {
    clock,
    history,
    append,
    web,
    mail,
    down,
    line,
    events,
    desired,
    stateOf,
    bypassed,
    pending,
    visits,
  };
}

t.test('a lasting outage costs no visit, and its end is still seen', async (t) => {
  const { clock, web, down, bypassed, visits } = createWorld();
  for (const plane of [down.tcp, down.udp]) plane.add(paris);
  await clock.advance(60_000);
  visits.length = 0;
  await clock.advance(60_000);
  t.strictSame([visits, bypassed()], [[], { tcp: [web], udp: [paris] }]);
  for (const plane of [down.tcp, down.udp]) plane.clear();
  await clock.advance(60_000);
  t.strictSame(bypassed(), { tcp: [], udp: [] });
});

t.test('an unreachable exit is bypassed, its tunnel only once that is silent too', async (t) => {
  const { clock, web, mail, down, events, desired, stateOf, bypassed } = createWorld();
  const digest = desired.digest('firewall');
  down.tcp.add(paris);
  await clock.advance(40_000);
  t.strictSame(bypassed(), { tcp: [web], udp: [] });
  t.match(stateOf(mail)?.paths?.tcp.fault, { reason: /61000/, since: '2027-01-15T08:00:01' });
  down.udp.add(paris);
  await clock.advance(30_000);
  t.strictSame(bypassed(), { tcp: [web], udp: [paris] });
  const part = desired.part('iptun');
  await clock.advance(5_000);
  t.equal(desired.part('iptun'), part, 'one object while nothing changes');
  const twice = ['unreachable', 'tunnel_up', 'tunnel_down'].flatMap((type) =>
    Array(2).fill(`service.${type}`),
  );
  t.strictSame(events.splice(0), [...twice, 'tunnel.passed_by']);
  down.tcp.clear();
  down.udp.clear();
  await clock.advance(5_000);
  t.strictSame(bypassed(), { tcp: [], udp: [] });
  t.equal(desired.digest('firewall'), digest);
  t.strictSame(events, ['service.reachable', 'service.reachable', 'tunnel.resumed'], 'both return together');
});

t.test('a service with reject is back once its exit answers, while the bypass is still held', async (t) => {
  const { clock, web, mail, down, events, stateOf, bypassed } = createWorld();
  down.tcp.add(paris);
  await clock.advance(2_000);
  down.answering.add(paris);
  await clock.advance(2_000);
  t.strictSame([stateOf(mail)?.paths?.tcp.fault, bypassed().tcp], [null, [web]]);
  down.answering.clear();
  await clock.advance(2_000);
  t.strictSame(events.filter((type) => type.endsWith('reachable')).slice(2), [
    'service.reachable',
    'service.unreachable',
  ]);
});

t.test('an outage ends only when the rules of the return stand', async (t) => {
  const { clock, web, down, events, stateOf, bypassed, pending } = createWorld();
  down.tcp.add(paris);
  await clock.advance(2_000);
  pending.add('tcp');
  down.tcp.clear();
  await clock.advance(3_000);
  t.strictSame(bypassed().tcp, [], 'the reconcilers are told at once');
  t.equal(stateOf(web)?.verdict.traffic, 'direct');
  const returns = () => events.filter((type) => type === 'service.reachable').length;
  t.equal(returns(), 1, 'only the service with reject, which needs no rule');
  pending.clear();
  await clock.advance(100);
  t.equal(stateOf(web)?.verdict.traffic, 'carried');
  t.equal(returns(), 2);
});

t.test('calls that return before TCP are not reported as direct', async (t) => {
  const { clock, web, down, stateOf } = createWorld();
  for (const plane of [down.tcp, down.udp]) plane.add(paris);
  await clock.advance(20_000);
  t.match(stateOf(web)?.verdict.text, /^bypassed and NOT encrypted/);
  down.udp.clear();
  await clock.advance(5_000);
  t.match(stateOf(web)?.verdict, {
    protocols: 'all',
    faults: [{ tcp_only: true }],
    text: /^TCP bypassed and NOT/,
  });
});

t.test('heavy loss is no outage, but a block in one direction is', async (t) => {
  const { clock, line, events } = createWorld();
  line.passesOneIn = 50;
  await clock.advance(60_000);
  t.strictSame(events, []);
  line.passesOneIn = Number.POSITIVE_INFINITY;
  await clock.advance(11_000);
  t.strictSame(
    events,
    ['service.tunnel_down', 'service.tunnel_down', 'tunnel.passed_by'],
    'although the exit is still heard',
  );
});

t.test('without its exit a service stops, and one with reject stays guarded', async (t) => {
  const { clock, history, append, web, mail, down, desired, stateOf } = createWorld();
  down.tcp.add(paris);
  await clock.advance(1_000);
  history.add(here, 'peer.removed', paris, { peer_id: paris, last_seq: 1 });
  append();
  await clock.advance(1_000);
  t.equal(stateOf(web)?.paths, undefined);
  t.match(stateOf(web)?.status.firewall, { state: 'pending', reason: /was removed/ });
  t.strictSame(
    desired.part('firewall').services.map(({ service_id, rests }) => [service_id, rests]),
    [[mail, true]],
  );
});

t.test('a service takes its next exit, and returns once the first has been well for a while', async (t) => {
  const { clock, history, append, web, down, events, desired, stateOf, bypassed } = createWorld();
  const setFallbacks = (...fallback_peer_ids: PeerId[]): void => {
    history.add(here, 'service.fallbacks_set', web, { fallback_peer_ids });
    append();
  };
  /** The exits of TCP and of the tunnel. */
  const exitsAfter = async (seconds: number) => {
    await clock.advance(seconds * 1_000);
    const [firewall, iptun, tproxy] = [
      desired.part('firewall'),
      desired.part('iptun'),
      desired.part('tproxy'),
    ];
    const mark = marksOfServices({ firewall, iptun }).get(web);
    return [tproxy.entries[0]?.peer_id, iptun.peers.find((one) => one.mark === mark)?.peer_id];
  };
  setFallbacks(rome);
  t.strictSame(await exitsAfter(1), [paris, paris]);
  down.tcp.add(paris);
  t.strictSame(await exitsAfter(1), [rome, rome]);
  t.strictSame(desired.part('tproxy').entries[0]?.standby_peer_ids, [paris]);
  t.strictSame(bypassed(), { tcp: [], udp: [] });
  t.match(stateOf(web)?.paths?.tcp, { exit: rome, skipped: [{ peer_id: paris, reason: /61000/ }] });
  down.tcp.clear();
  t.strictSame(await exitsAfter(10), [rome, rome], 'held down');
  t.strictSame(await exitsAfter(1), [paris, paris]);
  t.equal(events.filter((type) => type === 'service.exit_changed').length, 4);

  down.udp.add(paris);
  t.strictSame(await exitsAfter(12), [paris, rome], 'the tunnel alone');
  down.tcp.add(paris).add(rome);
  await exitsAfter(1);
  t.strictSame(bypassed(), { tcp: [web], udp: [] }, 'on_failure applies when no exit is left');
  down.tcp.delete(rome);
  t.strictSame(await exitsAfter(1), [rome, rome], 'the only exit is not held down');
  setFallbacks();
  t.strictSame(await exitsAfter(0), [paris, paris], 'an exit that was taken away is left at once');
  setFallbacks(rome);
  history.add(here, 'peer.removed', paris, { peer_id: paris, last_seq: 1 });
  append();
  t.strictSame(await exitsAfter(1), [rome, rome], 'the service outlives its target');
  t.equal(stateOf(web)?.status.firewall.state, 'applied');
});

t.test('the hold-down begins no bypass of an exit that answers', async (t) => {
  const { clock, down, bypassed, events } = createWorld();
  down.tcp.add(paris);
  down.answering.add(paris);
  await clock.advance(3_000);
  t.same([bypassed().tcp, events], [[], []]);
});

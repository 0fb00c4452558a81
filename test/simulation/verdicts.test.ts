/**
 * An answer about a moment must not depend on when it is asked, or on where the question starts. The real failover, damper and log
 * live through seeded faults and changes. The running agent's verdict on each moment is then compared with that of its log.
 */

import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { openDatabase } from '../../events/log/schema.ts';
import { peerIdOf } from '../../events/proof/peer-id.ts';
import { exitUses, periodsOf, verdictsAt } from '../../projections/history/periods.ts';
import { createProjections } from '../../projections/runner.ts';
import { createDamper } from '../../src/agent/damper.ts';
import { servicesNow } from '../../src/api/verdicts.ts';
import { createFailover } from '../../src/desired-state/failover.ts';
import type { UplinkPath } from '../../src/desired-state/standby-only.ts';
import { atOnce } from '../../src/scheduling/slices.ts';
import type { PeerId, ServiceId } from '../../src/vocabulary/brand.ts';
import { createIds, newCorrelationId, newEventId } from '../../src/vocabulary/ids.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Verdict } from '../../src/vocabulary/verdict.ts';
import { seeds } from '../seeds.ts';
import {
  agentStarted,
  keyOf,
  openHost,
  operator,
  seededRandom,
  temporaryDirectory,
} from '../unit/events/given-log.ts';
import { VirtualClock } from '../unit/reconcilers/virtual-clock.ts';
import { followStates } from './changed-peers.ts';

/** Seed 14 damps the switch of an exit, and not the end of the outage that it follows. Every third seed has standby uplinks. */
const STEPS = 70;

const ENTRY = peerIdOf(keyOf(1));
const EXITS = [2, 3, 4].map((n) => peerIdOf(keyOf(n)));
const SERVICES = [1, 2, 3].map((n) => `svc_${String(n).padStart(26, '0')}` as ServiceId);
const RECONCILERS = ['network', 'firewall', 'tproxy', 'iptun'] as const;
const event = (type: string, entity: string, data = {}) => ({ type, entity, data }) as AnyNewEvent;

/** The text is left out: a fault keeps its first reason in the log, while the agent names the exits that it has now. */
const essence = ({ traffic, protocols, cause, state, exits }: Verdict): string =>
  JSON.stringify([traffic, protocols, cause, state, exits?.tcp, exits?.tunnel, exits?.fallback?.peer_id]);

function createEntry(t: Test, seed: number) {
  const random = seededRandom(seed);
  const below = (count: number): number => Buffer.from(random.bytes(4)).readUInt32BE() % count;
  const pick = <T>(all: readonly T[]): T => all[below(all.length)] as T;
  const clock = new VirtualClock();
  const log = openHost({
    path: join(temporaryDirectory(t), 'a.db'),
    clock,
    connect(...given) {
      const db = openDatabase(...given);
      db.pragma('synchronous = OFF');
      return db;
    },
  });
  const projections = createProjections({ localPeer: ENTRY }, { log, clock });
  projections.start();
  t.teardown(() => {
    projections.stop();
    log.close();
  });
  const ids = createIds({ clock, random });
  const append = (events: readonly AnyNewEvent[]) =>
    void (events.length > 0 && log.append(events, { ...operator, correlationId: newCorrelationId(ids) }));
  const down = { tcp: new Set<string>(), udp: new Set<string>() };
  const hasStandbys = seed % 3 === 0;
  /** The exits whose active path is down. */
  const downOnActive = { tcp: new Set<string>(), udp: new Set<string>() };
  function pathsTo(exit: string): UplinkPath[] {
    const pathOf = (standby: boolean, ...faults: (typeof down)[]): UplinkPath => {
      const phaseOf = (protocol: 'tcp' | 'udp') =>
        faults.some((one) => one[protocol].has(exit)) ? 'down' : 'up';
      const [tcp, tunnel] = [phaseOf('tcp'), phaseOf('udp')] as const;
      return {
        standby,
        state: tcp === 'up' || tunnel === 'up' ? 'carrying' : 'down',
        transports: { tcp, tunnel },
      };
    };
    return hasStandbys ? [pathOf(false, down, downOnActive), pathOf(true, down)] : [];
  }
  const failed = new Map<string, { readonly service: string | undefined }>();
  const pass = (reconciler: string) =>
    event('reconcile.applied', `reconciler:${reconciler}`, {
      reconciler,
      digest: 'a'.repeat(64),
      position: log.head,
      changes: 1,
    });

  function launch() {
    const damper = createDamper({ clock, log, newId: () => newEventId(ids), append, onError: t.error });
    const record = (events: readonly AnyNewEvent[]) => append(damper.damp(events));
    const faults = () =>
      Object.fromEntries(EXITS.map((exit) => [exit, down.tcp.has(exit) ? 'no link' : null]));
    const tunnelTo = (peerId: string) => ({
      peerId,
      endpoint: null,
      heardAgoMs: 0,
      phase: down.udp.has(peerId) ? 'down' : 'up',
    });
    const failover = createFailover({
      clock,
      projections,
      outages: {
        answers: (exit) => !down.tcp.has(exit),
        review: followStates(
          () => EXITS,
          (exit) => faults()[exit],
        )(),
        faultsOf: faults,
      },
      pathsTo,
      isPending: () => false,
      tunnel: {
        review() {},
        onDoubt() {},
        port: 4500,
        statsOf: tunnelTo as never,
        followChanges: followStates(() => EXITS, tunnelTo),
      },
      record,
    });
    failed.clear();
    damper.start();
    append([agentStarted, pass('firewall'), pass('iptun')]);
    failover.start();
    return { damper, failover, record };
  }

  append([
    ...[1, 2, 3, 4].map((n) =>
      event('peer.admitted', peerIdOf(keyOf(n)), {
        ...{ peer_id: peerIdOf(keyOf(n)), name: `host-${n}`, address: `192.0.2.${n}:8080`, endpoints: [] },
        public_key: Buffer.from(keyOf(n)).toString('base64'),
      }),
    ),
    ...SERVICES.map((id, n) =>
      event('service.created', id, {
        ...{ name: `service-${n}`, source_peer_id: ENTRY, target_peer_id: EXITS[0], transport_type: 'tcp' },
        ...{
          requires_interface: false,
          desired_ipv4_cidr: null,
          desired_ipv6_cidr: null,
          fully_transparent: false,
        },
        ...{ bandwidth_limit_mbps: 0, on_failure: n === 1 ? 'reject' : 'direct' },
      }),
    ),
    ...SERVICES.slice(0, 2).map((id) =>
      event('service.fallbacks_set', id, { fallback_peer_ids: [EXITS[1]] }),
    ),
  ]);
  let agent = launch();

  const toggle = (set: Set<string>, exit: string) => void (set.delete(exit) || set.add(exit));
  const likelyExit = () => pick([...EXITS, ...EXITS.slice(0, 2), EXITS[0] as PeerId]);
  const faults = [
    () => toggle(down.tcp, likelyExit()),
    () => toggle(down.udp, likelyExit()),
    () => {
      const exit = likelyExit();
      const change = down.tcp.has(exit) ? 'delete' : 'add';
      for (const set of [down.tcp, down.udp]) set[change](exit);
    },
    () => {
      down.tcp.clear();
      down.udp.clear();
    },
  ];
  const changes = [
    () => append([event('service.updated', pick(SERVICES), { on_failure: pick(['direct', 'reject']) })]),
    () => append([event('service.updated', pick(SERVICES), { target_peer_id: pick(EXITS) })]),
    () =>
      append([
        event('service.fallbacks_set', pick(SERVICES), { fallback_peer_ids: EXITS.filter(() => below(2)) }),
      ]),
    () => {
      const peer_id = pick(EXITS);
      if (below(5) === 0) append([event('peer.removed', peer_id, { peer_id, last_seq: 0 })]);
    },
    () => {
      const reconciler = pick(['firewall', 'tproxy', 'iptun']);
      const service = pick([undefined, ...SERVICES]);
      const reason = service ? `${service}: no memory` : 'no memory';
      agent.record([
        event('reconcile.failed', `reconciler:${reconciler}`, { reconciler, reason, position: 0 }),
      ]);
      failed.set(reconciler, { service });
    },
    () => {
      agent.record([...failed.keys()].map(pass));
      failed.clear();
    },
    () => {
      agent.failover.stop();
      agent.damper.stop();
      append([event('agent.stopped', ENTRY, { reason: 'SIGTERM' })]);
      agent = launch();
    },
  ];

  if (hasStandbys) {
    const avoid = (id: string, use_standby = false) =>
      append([event('service.standby_use_set', id, { use_standby })]);
    for (const id of SERVICES.slice(1)) avoid(id);
    changes.push(() => avoid(pick(SERVICES), below(3) === 0));
    faults.push(
      () => toggle(downOnActive[pick(['tcp', 'udp'] as const)], likelyExit()),
      () => {
        const change = pick(['add', 'delete'] as const);
        for (const exit of EXITS) for (const set of Object.values(downOnActive)) set[change](exit);
      },
    );
  }

  function serviceStatus(id: string) {
    const statusOf = (name: string) =>
      failed.has(name) && (failed.get(name)?.service ?? id) === id
        ? ({ state: 'failed', reason: 'no memory' } as const)
        : ({ state: 'applied', reason: null } as const);
    return Object.fromEntries(RECONCILERS.map((name) => [name, statusOf(name)])) as never;
  }

  return {
    log,
    clock,
    below,
    async step(): Promise<void> {
      pick(below(4) === 0 ? changes : faults)();
      // The long pause ends a series of damped events.
      await clock.advance(pick([2, 2, 3, 5, 13, 13, below(4) === 0 ? 700 : 40]) * 1_000 + 1);
    },
    now() {
      const { views } = projections;
      const nowOf = servicesNow({
        ...{
          views,
          clock,
          identity: { peerId: ENTRY },
          detours: agent.failover.inForce,
          isClone: () => false,
        },
        outcomes: { deviations: () => [], totals: () => [] },
        reconcilers: { status: () => [{ name: 'firewall', applied_digest: 'a' } as never], serviceStatus },
      });
      return views.services.list().map((service) => ({ service, ...nowOf(service) }));
    },
  };
}

for (const seed of seeds('14-15'))
  t.test(`seed ${seed}`, async (t) => {
    const { log, clock, below, step, now } = createEntry(t, seed);
    const wrong: string[] = [];
    const expect = (question: string, ms: number, said: unknown, due: unknown): void => {
      const [a, b] = [JSON.stringify(said), JSON.stringify(due)];
      if (a !== b) wrong.push(`${question} at ${isoTime(ms)}: ${a}, not ${b}`);
    };
    const recorded = (ms: number) => [...atOnce(verdictsAt(log, SERVICES, { first: ms, last: ms })).values()];

    const moments = [];
    for (let left = STEPS; left > 0; left -= 1) {
      await step();
      const [ms, present] = [clock.now(), now()];
      const then = recorded(ms);
      expect(
        'the log, then,',
        ms,
        then.map(essence),
        present.map(({ verdict }) => essence(verdict)),
      );
      const isTcpOnly = ({ faults }: Verdict) => faults.some(({ tcp_only }) => tcp_only);
      expect(
        'the tunnel',
        ms,
        then.map(isTcpOnly),
        present.map(({ verdict }) => isTcpOnly(verdict)),
      );
      moments.push({ ms, then });
      await clock.advance(1);
    }

    const all = atOnce(periodsOf(log, {})).periods;
    const sorted = (list: readonly object[]) => list.map((one) => JSON.stringify(one)).sort();
    for (const { ms, then } of moments) {
      const at = { first: ms, last: ms };
      const lasts = ({ from, until }: { from: string; until: string | null }) =>
        from <= isoTime(ms) && (until ?? 'z') > isoTime(ms);
      expect('the log, later,', ms, recorded(ms), then);
      const due = all.filter(lasts);
      const start = moments[below(moments.length)]?.ms ?? ms;
      for (const first of [ms, Math.min(start, ms)]) {
        const range = { since: { first, last: first }, until: at };
        expect(
          `the periods since ${isoTime(first)}`,
          ms,
          sorted(atOnce(periodsOf(log, range)).periods.filter(lasts)),
          sorted(due),
        );
        const uses = atOnce(exitUses(log, range)).filter(lasts);
        for (const [index, id] of SERVICES.entries()) {
          const { tcp, tunnel } = uses.find(({ service_id }) => service_id === id) ?? {};
          expect('the exits', ms, [tcp, tunnel], [then[index]?.exits?.tcp, then[index]?.exits?.tunnel]);
          expect(
            'the period',
            ms,
            due.find(({ service_id }) => service_id === id)?.cause,
            then[index]?.cause ?? undefined,
          );
        }
      }
    }
    t.same(wrong.slice(0, 3), [], `seed ${seed}`);
    t.ok(
      new Set(moments.flatMap(({ then }) => then.map(({ status }) => status))).size >= 4,
      'the seed meets several verdicts',
    );
  });

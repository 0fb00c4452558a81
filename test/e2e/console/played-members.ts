/** One real agent, whose gossip and data planes a scene plays. The agent builds the state from the played reports, as from real ones. */
import type { Test } from 'tap';
import { findingsOf } from '../../../projections/verdict/verdict.ts';
import type { ServiceView } from '../../../projections/views.ts';
import { EMPTY_REPORT } from '../../../src/api/state/own-report.ts';
import type { Rate } from '../../../src/gossip/contract.ts';
import type { UplinkHealth } from '../../../src/paths/contract.ts';
import { createHarness, type Harness } from '../../unit/api/harness.ts';

export interface Play {
  /** Whether the first member reaches the second. */
  reaches(from: string, to: string): boolean;
  isDown(member: string): boolean;
  uplinksOf?(member: string): readonly UplinkHealth[];
  /** The round trip in ms and the bits a second of a service. */
  rateOf?(service: {
    readonly id: string;
    readonly source_peer_id: string;
    readonly target_peer_id: string;
  }): [number, number];
  /** The start of the faults. */
  since(): string;
}

export function createPlayedAgent(t: Pick<Test, 'teardown'>, play: Play) {
  const entering = (host: string) => agent.views.services.list().filter((one) => one.source_peer_id === host);

  function pathOf({ source_peer_id, target_peer_id, fallback_peer_ids = [] }: ServiceView) {
    const exits = [target_peer_id, ...fallback_peer_ids];
    const at = exits.findIndex((one) => play.reaches(source_peer_id, one));
    const fault = { since: play.since(), reason: 'connection timeout' };
    const skipped = exits.slice(0, Math.max(0, at)).map((peer_id) => ({ peer_id, ...fault }));
    return { exit: exits[at] ?? target_peer_id, skipped, fault: at < 0 ? fault : null };
  }

  function reportOf(host: string) {
    const services = entering(host);
    const rows = services.map((service) => {
      const { exit, skipped, fault } = pathOf(service);
      const plane = { exit, skipped: skipped[0]?.reason, outage: fault ?? undefined };
      const { id, on_failure } = service;
      const facts = { on_failure, isGuarded: on_failure === 'reject', planes: { tcp: plane, tunnel: plane } };
      return { id, ...findingsOf(facts), waits_for: null };
    });
    const text = JSON.stringify({ ...EMPTY_REPORT, services: rows, uplinks: play.uplinksOf?.(host) ?? [] });
    return {
      report: { version: '', text },
      rates: services.map((one): Rate => [one.id, ...(play.rateOf?.(one) ?? ([20, 0] as const))]),
    };
  }

  const agent: Harness = createHarness(t, {
    isInPlace: true,
    gossip: {
      reportsOf: async (peers) =>
        new Map(peers.map((id) => [id, play.isDown(id) ? undefined : reportOf(id)])),
    },
    observed: (id) =>
      play.isDown(id)
        ? {
            state: 'unreachable',
            reason: 'connection timeout',
            reason_code: 'timeout',
            last_seen_at: play.since(),
          }
        : {},
    detours: () =>
      new Map(entering(agent.log.origin).map((one) => [one.id, { tcp: pathOf(one), tunnel: pathOf(one) }])),
    overUplinks: { to: () => [], uplinksOf: (id) => play.uplinksOf?.(id) ?? [] },
    traffic: {
      carriage(id) {
        const service = agent.views.services.get(id as ServiceView['id']) as ServiceView;
        return { transport: 'tcp', reason: '', loss: 0, roundTripMs: play.rateOf?.(service)[0] ?? 20 };
      },
    },
  });
  return agent;
}

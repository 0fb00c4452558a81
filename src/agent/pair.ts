/** Gathers the readings of a gateway that has a partner, and asks the partner which sites it misses. */

import { exitsOf } from '../../projections/desired/relevant.ts';
import type { Detours } from '../desired-state/contract.ts';
import type { Gossip } from '../gossip/contract.ts';
import type { Check } from '../health/evaluate.ts';
import type { PairFacts } from '../health/facts.ts';
import { createPairJudge, type PairReading } from '../health/pair.ts';
import { recurring } from '../scheduling/recurring.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Core } from './core.ts';

export interface PairDeps extends Pick<Core, 'clock' | 'views' | 'identity'> {
  readonly gossip: Pick<Gossip, 'observed' | 'missedSitesOf' | 'serveMissedSites'>;
  readonly detours: () => Detours;
  readonly address: () => Pick<PairReading, 'holdsAddress' | 'isReported' | 'hasLan' | 'isCutOff'>;
}

const READ_EVERY_MS = 2_000;
/** An answer outlives one that is lost. */
const ANSWER_LIFETIME_MS = 5_000;

export type Pair = ReturnType<typeof createPair>;

export function createPair({ clock, views, identity, gossip, detours, address }: PairDeps) {
  const judge = createPairJudge(clock.monotonic());
  let last: { readonly check: Check; readonly facts: PairFacts } | undefined;
  let answer: { readonly at: number; readonly missed: readonly string[] } | undefined;
  let isAsking = false;

  const siteOf = (peer: PeerId | undefined) => peer && views.peers.get(peer)?.site_id;

  /** Both data planes count, because an idle tunnel notices an outage sooner than idle TCP does. */
  function reach() {
    const works = new Map<string, boolean>();
    for (const service of views.services.list()) {
      if (service.source_peer_id !== identity.peerId) continue;
      const site = siteOf(exitsOf(views, service)[0]);
      if (site === undefined || site === siteOf(identity.peerId)) continue;
      const { tcp, tunnel } = detours().get(service.id) ?? {};
      works.set(site, works.get(site) || !(tcp?.fault || tunnel?.fault));
    }
    const missed = [...works.keys()].filter((site) => !works.get(site));
    return { reached: works.size - missed.length, missed };
  }

  async function ask(partner: PeerId): Promise<void> {
    isAsking = true;
    const missed = await gossip.missedSitesOf(partner, ANSWER_LIFETIME_MS);
    isAsking = false;
    if (missed !== undefined) answer = { at: clock.monotonic(), missed };
  }

  function read(): void {
    const site = views.sites().get(siteOf(identity.peerId));
    const other = site?.gateways.find((id) => id !== identity.peerId);
    const partner = other && views.peers.get(other);
    last = undefined;
    if (site?.shared_address == null || partner === undefined) return;
    const [at, own] = [clock.monotonic(), reach()];
    const { state, reached_by, heard_by } = gossip.observed(partner.id);
    const hasSession = reached_by === 'direct' || reached_by === 'held';
    if (own.missed.length > 0 && hasSession && !isAsking) void ask(partner.id);
    const { check, fault } = judge({
      at,
      ...own,
      ...address(),
      partner: {
        missed: answer && at - answer.at < ANSWER_LIFETIME_MS ? answer.missed : undefined,
        hasSession,
        isActive: partner.is_active_gateway === true,
        state: state === 'active' ? 'up' : heard_by?.length === 0 ? 'down' : 'unknown',
      },
    });
    last = { check, facts: { site: site.name, address: site.shared_address, partner: partner.name, fault } };
  }

  const readings = recurring(clock, READ_EVERY_MS, read);
  return {
    /** Undefined unless this host is one of two gateways with a shared address. */
    current: () => last,
    start(): void {
      gossip.serveMissedSites((asker) =>
        last && siteOf(asker) === siteOf(identity.peerId) ? reach().missed : undefined,
      );
      read();
      readings.start();
    },
    stop: readings.stop,
  };
}

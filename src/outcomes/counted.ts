/** The outcomes that the kernel's rules count: all but `failed`. */

import type { Nft, NftSet, NftTable } from '../kernel/contract.ts';
import { textOfAddress } from '../kernel/rt/cidr.ts';
import { clearMap } from '../rules/capture/clear-counts.ts';
import { TABLE } from '../rules/capture/table.ts';
import { GUARD_TABLE } from '../rules/guard/table.ts';
import { FAMILIES } from '../rules/shared/select.ts';
import type { DesiredTunnels } from '../rules/tunnel/desired.ts';
import { deniedSet, notesMap, refusalsMap } from '../rules/tunnel/drop-probes.ts';
import { TUNNEL_TABLE } from '../rules/tunnel/table.ts';
import { type Recurring, recurring } from '../scheduling/recurring.ts';
import type { Clock } from '../vocabulary/clock.ts';
import type { OutcomeCount, OutcomeSource, SampleFlow, Suspect } from '../vocabulary/deviation.ts';
import { isHexIn } from '../vocabulary/net/cidr.ts';
import { createClearReader } from './clear.ts';
import { createDropReader, refuserOf } from './dropped.ts';
import type { Growth } from './growth.ts';
import type { WatchRecovery } from './recovery.ts';
import { createRuns, keyOf, QUIET_MS, type Remains } from './runs.ts';

interface Setting {
  /** The host has `--forward-rules apply`. */
  readonly applies?: boolean;
  /** The client is at another site, as at a hub. */
  readonly isFromTunnel?: boolean;
}

export interface CountedDeps {
  readonly clock: Clock;
  readonly nft: Pick<Nft, 'tallies' | 'timedKeys'>;
  readonly desired: () => Promise<DesiredTunnels>;
  /** A text that changes whenever a reconciler has applied a change. */
  readonly applied: () => string;
  /** Whether the rules of a service still wait for a pass. */
  readonly isPending: (serviceId: string) => boolean;
  /** The host has had no traffic and no change for a while. */
  readonly isIdle: () => boolean;
  /** Names the rule of another program that may be the cause. */
  readonly explain: (growth: Growth & Setting, sample: SampleFlow) => Promise<Suspect | null>;
  readonly watchRecovery: WatchRecovery;
  /** Whether a client's site keeps it local, so that its refusal is intended. */
  readonly isLocal?: (serviceId: string, client: string) => boolean;
  readonly logger: { warn(fields: object, text: string): void };
}

const POLL_MS = 1_000;
/** The same on an idle host whose rules have counted nothing. The kernel keeps each count for longer. */
const IDLE_POLL_MS = 3_000;
/** The tables do not change in one step, so packets may take the old way around a change. One reading later that has shown. */
const SETTLE_MS = 2 * POLL_MS;
/** A busy host may take this long to apply a change. Its old rules are no fault meanwhile. */
const MAX_PASS_MS = 10_000;
/** Growth in so many readings in a row is no effect of a change. */
const LASTING_READINGS = 5;
/** Every host drops a stray packet now and then. */
const LEAST_DROPS = 3;
/** Reading the rules of other programs can take long. */
const EXPLAIN_MS = 30_000;
/** A fault without packets is explained again so often, to see whether its rule is gone. */
const RECHECK_MS = 3_000;

/** A reading compares at most this many dropped flows of a service with the forward rules. They stand for the others. */
const MAX_JUDGED = 8;

const PROTOCOLS: Readonly<Record<number, string>> = { 1: 'icmp', 6: 'tcp', 17: 'udp', 58: 'icmp' };

function sampleOf({ protocol, source, destination, port }: Growth['packet']): SampleFlow {
  const name = PROTOCOLS[protocol] ?? String(protocol);
  return {
    protocol: name,
    source: textOfAddress(source) ?? '',
    destination: textOfAddress(destination) ?? '',
    port: name === 'tcp' || name === 'udp' ? port : null,
  };
}

/** One outcome of a service while it grows. `held` packets are not reported yet, and the first of them came after `since`. */
interface Streak {
  readonly of: OutcomeCount;
  readonly suspect: Suspect | null;
  readonly grewAt: number;
  readonly readings: number;
  readonly isReported: boolean;
  readonly held: number;
  readonly since: number;
  readonly explainedAt: number | undefined;
}

export function createCountedOutcomes(deps: CountedDeps): OutcomeSource & Recurring {
  const { clock, nft, logger } = deps;
  const runs = createRuns(clock);
  const [readClear, readDrops] = [createClearReader(), createDropReader()];
  const readRefusals = createDropReader(refuserOf);
  const streaks = new Map<string, Streak>();
  let last: { readonly state: readonly unknown[]; readonly at: number } | undefined;
  let changedAt = clock.monotonic();
  let isReading = false;
  let hasCounts = false;
  let failure: string | undefined;

  async function tallies(
    table: Pick<NftTable, 'family' | 'name'>,
    mapOf: (family: 'ipv4' | 'ipv6') => NftSet,
  ) {
    const all = (await Promise.all(FAMILIES.map((family) => nft.tallies(table, mapOf(family))))).flat();
    hasCounts ||= all.length > 0;
    return all;
  }

  /** Other traffic of the service may pass beside a rule that certainly refuses the sample. */
  function remainsOf(growth: Growth, suspect: Suspect | null): Remains {
    const recovery = deps.watchRecovery(growth);
    let checked: { readonly at: number; readonly found: Suspect | null } | undefined;
    return async () => {
      if (recovery.isMoot()) return false;
      if (checked === undefined || clock.monotonic() - checked.at >= RECHECK_MS) {
        const found = await deps.explain(growth, sampleOf(growth.packet)).catch(() => suspect);
        checked = { at: clock.monotonic(), found };
      }
      if (checked.found?.isIntended) return false;
      if (checked.found?.isCertain) return true;
      const isCauseGone = suspect !== null && (suspect.isCertain || checked.found === null);
      return !isCauseGone && !recovery.hasPassed();
    };
  }

  async function report(key: string, growth: Growth, since: number): Promise<void> {
    const { service_id, side, outcome, count } = growth;
    const now = clock.monotonic();
    const known = streaks.get(key);
    const isBehind = now - changedAt < MAX_PASS_MS && deps.isPending(service_id);
    const readings = (known && now - known.grewAt < SETTLE_MS ? known.readings : 0) + Number(!isBehind);
    const isFault = outcome === 'unencrypted' || outcome === 'dropped';
    const isSettled = (!isBehind && now - changedAt > SETTLE_MS) || readings >= LASTING_READINGS;
    const held = (known?.held ?? 0) + count;
    const isReported =
      known?.isReported || !isFault || (isSettled && (outcome !== 'dropped' || held >= LEAST_DROPS));
    const isDue = isReported && isFault && now - (known?.explainedAt ?? -EXPLAIN_MS) >= EXPLAIN_MS;
    const sample = sampleOf(growth.packet);
    const found = isDue ? await deps.explain(growth, sample).catch(() => null) : null;
    const streak = {
      of: growth,
      suspect: found ?? known?.suspect ?? null,
      grewAt: now,
      readings,
      isReported,
      // A run keeps its own beginning. The next run must not inherit it, because the report tells counts apart by their beginnings.
      since: known && known.held > 0 ? known.since : since,
      explainedAt: isDue ? now : known?.explainedAt,
    };
    streaks.set(key, { ...streak, held: isReported || !isSettled ? 0 : held });
    if (!isReported && outcome === 'dropped') return;
    runs.add(
      {
        service_id,
        side,
        outcome: isReported ? outcome : 'bypassed',
        count: held,
        since: streak.since,
        last: now,
        sample,
        suspect: found?.text ?? null,
      },
      isReported && isFault ? remainsOf(growth, streak.suspect) : undefined,
    );
  }

  /** With `--forward-rules apply`, the drops of the operator's own forward rules are no fault. Gives the rest, the largest first. */
  async function faultsIn(
    all: readonly Growth[],
    { firewall, tproxy }: DesiredTunnels,
  ): Promise<readonly Growth[]> {
    const sorted = all.toSorted((a, b) => b.count - a.count);
    if (!firewall.applies_forward_rules || sorted[0]?.outcome !== 'dropped') return sorted;
    for (const [at, growth] of sorted.slice(0, MAX_JUDGED).entries()) {
      const isFromTunnel = tproxy.exits.some(({ kept_sources }) =>
        isHexIn(kept_sources, growth.packet.source),
      );
      const known = { ...growth, applies: true, isFromTunnel };
      const found = await deps.explain(known, sampleOf(growth.packet)).catch(() => null);
      if (!found?.isIntended) return [known, ...sorted.slice(at + 1)];
    }
    return [];
  }

  async function drops(desired: DesiredTunnels): Promise<readonly Growth[]> {
    const notes = desired.iptun.peers.length > 0 ? await tallies(TUNNEL_TABLE, notesMap) : [];
    const families = notes.length > 0 && desired.firewall.access ? FAMILIES : [];
    const denied = await Promise.all(families.map((family) => nft.timedKeys(GUARD_TABLE, deniedSet(family))));
    return readDrops(notes, desired, new Set(denied.flat().map(({ key }) => key)));
  }

  async function read(): Promise<void> {
    const desired = await deps.desired();
    const before = last;
    const since = before?.at ?? clock.monotonic() - POLL_MS;
    const at = clock.monotonic();
    const checksSources = desired.tproxy.exits.some(({ kept_sources }) => kept_sources);
    hasCounts = false;
    const grown = [
      ...readClear(desired.firewall.services.length > 0 ? await tallies(TABLE, clearMap) : [], desired),
      ...(await drops(desired)),
      ...readRefusals(checksSources ? await tallies(TUNNEL_TABLE, refusalsMap) : [], desired).filter(
        ({ service_id, packet }) => !deps.isLocal?.(service_id, sampleOf(packet).source),
      ),
    ];
    last = { state: [desired.firewall, desired.iptun, deps.applied()], at };
    if (last.state.some((part, index) => part !== before?.state[index])) changedAt = clock.monotonic();
    for (const [key, { of, grewAt }] of streaks)
      if (clock.monotonic() - grewAt >= QUIET_MS && !runs.has(of)) streaks.delete(key);
    for (const [key, group] of Map.groupBy(grown, keyOf)) {
      const all = await faultsIn(group, desired);
      const [largest] = all;
      if (largest === undefined) continue;
      const count = all.reduce((sum, one) => sum + one.count, 0);
      // A note counts only once it has stayed for a while.
      await report(key, { ...largest, count }, largest.outcome === 'dropped' ? since - SETTLE_MS : since);
    }
    await runs.review();
  }

  const poll = recurring(clock, POLL_MS, () => {
    const rests = !hasCounts && streaks.size === 0 && deps.isIdle();
    if (isReading || (rests && clock.monotonic() - (last?.at ?? 0) < IDLE_POLL_MS - POLL_MS / 2)) return;
    isReading = true;
    read()
      .then(
        () => undefined,
        (error: unknown) => (error instanceof Error ? error.message : String(error)),
      )
      .then((reason) => {
        if (reason !== undefined && reason !== failure)
          logger.warn({ reason }, 'cannot read the counts of the kernel');
        failure = reason;
        isReading = false;
      });
  });
  return { deviations: runs.deviations, totals: runs.totals, ...poll };
}

/**
 * Keeps the saved guard equal to the desired one. A log that is older than the guard may lack a service with `reject`, so guard and
 * file then stay as they are. That ends when the log has caught up, or when an operator makes a change on this host.
 */

import type { AnyEvent, StoredEvent } from '../../events/envelope.ts';
import { isChecked } from '../../events/gate/gate.ts';
import type { Log, VersionVector } from '../../events/log/contract.ts';
import { REPLACES_LOG } from '../../events/log/lost-events.ts';
import { outlineOf } from '../../events/log/outline.ts';
import type { Desired } from '../desired-state/contract.ts';
import type { GuardFacts } from '../health/facts.ts';
import type { Kernel } from '../kernel/contract.ts';
import { hostWord } from '../kernel/nft/expressions.ts';
import { hasIpv6Records } from '../reconcilers/firewall/ipv6-records.ts';
import { wholeTable } from '../reconcilers/nftables/difference.ts';
import { withTimedKeys } from '../reconcilers/nftables/tables.ts';
import { guardTemplate, LASTING_SETS } from '../rules/guard/table.ts';
import { commentsOf, routeMaps } from '../rules/shared/route-maps.ts';
import { steeringOf } from '../rules/shared/unrouted.ts';
import { exitsIpv6 } from '../rules/tunnel/desired.ts';
import { inSlices } from '../scheduling/slices.ts';
import { createTimeShare } from '../scheduling/time-share.ts';
import type { Cidr, PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { timeOf } from '../vocabulary/time/hlc.ts';
import { createGuardCounts } from './guard-counts.ts';
import { hasGuard, loadSavedGuard, type SavedGuard, type SavedProtection, saveGuard } from './saved-guard.ts';

export interface GuardKeeperDeps {
  readonly clock: Clock;
  readonly kernel: Pick<Kernel, 'nft' | 'features'>;
  readonly log: Pick<Log, 'origin' | 'versionVector' | 'read' | 'check' | 'subscribe'>;
  readonly desired: Desired;
  readonly protection: { saved(): SavedProtection; former(): readonly Cidr[] };
  readonly bootstrapped: () => boolean;
  /** The guard follows the log again. */
  readonly onReleased: () => void;
  readonly logger: { warn(fields: object, text: string): void };
}

/** Between two looks at the addresses that an exit has come to know, and between two tries of a failed write. */
const REVIEW_MS = 10_000;
/** A change reaches the kernel first. */
const AFTER_CHANGE_MS = 50;
/** Reviews take at most this share of the time, and rest for at most REVIEW_MS. */
const REVIEW_SHARE = 1 / 20;
/** The kernel's limit is 65,535, and it counts expired keys that a read leaves out. */
const NEARLY_FULL = 60_000;

export function createGuardKeeper(configDir: string, deps: GuardKeeperDeps) {
  const { clock, kernel, log, desired, logger } = deps;
  const startedAt = clock.now();
  const counts = createGuardCounts(kernel.nft);
  /** Undefined unless the guard is kept. */
  let awaited: VersionVector | undefined;
  let isRestoring = false;
  let hasLabels = true;
  let saved: string | undefined;
  let facts: Omit<GuardFacts, 'kept'> = { unsaved: undefined, full: false };
  let timer: { readonly due: number; readonly cancel: () => void } | undefined;
  const share = createTimeShare(REVIEW_SHARE, REVIEW_MS);
  let turn = Promise.resolve();
  let subscriptions: (() => void)[] = [];

  function isBehind(vector: VersionVector): boolean {
    const held = log.versionVector();
    return isRestoring || Object.entries(vector).some(([peer, seq]) => (held[peer as PeerId] ?? 0) < seq);
  }

  /** The host's own earlier changes also arrive while it catches up. */
  const isOperatorsWord = (event: AnyEvent): boolean =>
    event.origin === log.origin &&
    (event.type === 'cluster.created' ||
      (event.actor.kind !== 'system' && /^(service\.|route\.|log\.resumed)/.test(event.type))) &&
    timeOf(event.hlc) >= startedAt;

  function follow(events: readonly StoredEvent[]): void {
    if (awaited === undefined) return;
    const outline = outlineOf(events).map(log.check).filter(isChecked);
    if (outline.some(({ type }) => type === 'log.resumed')) isRestoring = false;
    if (isBehind(awaited) && !outline.some(isOperatorsWord)) return;
    awaited = undefined;
    deps.onReleased();
    reviewAfter(AFTER_CHANGE_MS);
  }

  async function save(): Promise<void> {
    await desired.catchUp();
    const [firewall, digest, vector] = [
      desired.part('firewall'),
      desired.digest('firewall'),
      log.versionVector(),
    ];
    const protection = deps.protection.saved();
    const recordsIpv6 =
      firewall.guarded_exit === true &&
      (exitsIpv6(desired.part('tproxy')) || (await hasIpv6Records(kernel.nft)));
    const compiled = guardTemplate(firewall, hasLabels, recordsIpv6)?.(steeringOf(firewall));
    const frame = compiled && (await withTimedKeys(kernel.nft, compiled, LASTING_SETS));
    const records = frame?.sets.filter(({ name }) => LASTING_SETS.includes(name)) ?? [];
    facts = { ...facts, full: records.some(({ elements }) => elements.length >= NEARLY_FULL) };
    if (records.length > 0) reviewAfter(REVIEW_MS);
    const content = frame
      ? [
          digest,
          recordsIpv6,
          JSON.stringify(protection),
          ...records.map(({ elements }) => elements.map(({ key }) => key)),
        ].join()
      : '';
    if (content === saved) return;
    const marks = new Map(firewall.services.map(({ service_id, mark }) => [service_id, hostWord(mark)]));
    const table =
      frame &&
      (await inSlices(
        wholeTable(frame, routeMaps(firewall.classes, marks, undefined, commentsOf(firewall.services))),
      ));
    await saveGuard(configDir, table && { vector, table, protection });
    saved = content;
  }

  async function review(): Promise<void> {
    const begun = clock.monotonic();
    try {
      if (awaited !== undefined) await loadSavedGuard(kernel.nft, configDir);
      else if (deps.bootstrapped()) await save();
      facts = { ...facts, unsaved: undefined };
    } catch (error) {
      const unsaved = error instanceof Error ? error.message : String(error);
      if (unsaved !== facts.unsaved)
        logger.warn({ reason: unsaved }, 'the guard for the next boot is out of date');
      facts = { ...facts, unsaved };
    }
    if (desired.part('firewall').guarded_exit)
      facts = { ...facts, spoofed: await counts.spoofed().catch(() => facts.spoofed ?? []) };
    else facts = { ...facts, spoofed: [] };
    const former = deps.protection.former();
    facts = {
      ...facts,
      blocked: former.length > 0 ? await counts.blocked(former).catch(() => facts.blocked ?? []) : [],
    };
    share.spend(begun, clock.monotonic() - begun);
    if (awaited !== undefined || facts.unsaved !== undefined || former.length > 0) reviewAfter(REVIEW_MS);
  }

  function reviewAfter(ms: number): void {
    const due = Math.max(clock.monotonic() + ms, share.restUntil());
    if (subscriptions.length === 0 || (timer !== undefined && timer.due <= due)) return;
    timer?.cancel();
    const cancel = clock.after(due - clock.monotonic(), () => {
      timer = undefined;
      turn = turn.then(review);
    });
    timer = { due, cancel };
  }

  return {
    facts(): GuardFacts {
      const counted = new Map(facts.blocked?.map((one) => [one.cidr, one]));
      const blocked = deps.protection
        .former()
        .map((cidr) => counted.get(cidr) ?? { cidr, packets: 0, sample: undefined });
      return { ...facts, blocked, kept: awaited !== undefined };
    },
    isKept: (): boolean => awaited !== undefined,

    async start(file: SavedGuard | undefined): Promise<void> {
      hasLabels = (await kernel.features()).ctLabels;
      // A guard that an older agent left has no file.
      const vector = file?.vector ?? {};
      const isThere = await hasGuard(kernel.nft);
      isRestoring = REPLACES_LOG.includes(
        log.read({ types: [...REPLACES_LOG, 'log.resumed'] }).at(-1)?.type ?? '',
      );
      if (isThere && isBehind(vector)) awaited = vector;
      subscriptions = [
        log.subscribe(follow),
        desired.onChanged((name) => {
          if (['firewall', 'tproxy', 'cluster'].includes(name)) reviewAfter(AFTER_CHANGE_MS);
        }),
      ];
      reviewAfter(AFTER_CHANGE_MS);
    },

    stop(): Promise<void> {
      for (const end of subscriptions.splice(0)) end();
      timer?.cancel();
      return turn.then(review);
    },
  };
}

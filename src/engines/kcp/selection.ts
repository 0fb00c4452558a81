/** Keeps, for each peer that services with `transport_type: auto` lead to, the transport chosen for now. */
import { recurring } from '../../scheduling/recurring.ts';
import type { ChangedPeers } from '../peer-changes.ts';
import type { TproxyConfig, TproxyStats } from '../tproxy/contract.ts';
import { type Choice, chooseTransport, DWELL_MS, type Evidence, throttleInWords } from './choose.ts';
import { prefersTcp, type Traffic } from './compare.ts';

export interface SelectionDependencies {
  readonly clock: {
    /** Milliseconds. */
    monotonic(): number;
    after(ms: number, run: () => void): () => void;
  };
  /** Whether a choice is needed for the peer. */
  readonly isWanted: (peerId: string) => boolean;
  /** Those whose evidence, or the need of a choice, may have changed. */
  readonly changedPeers: ChangedPeers;
  readonly evidence: (peerId: string) => Evidence;
  /** Called once after a review, with the peers whose transport or `avoidsUdp`, not just the reason, has changed. */
  readonly changed: (choices: ReadonlyMap<string, Choice>) => void;
}

export interface Selection {
  start(): void;
  stop(): void;
  /** Looks now. */
  review(): void;
  of(peerId: string): Choice | undefined;
  /** TCP is chosen because UDP is throttled, or to find out whether it is. */
  avoidsUdp(peerId: string): boolean;
  throttle(peerId: string): string | undefined;
}

/** Milliseconds between looks; a failure of UDP is noticed by the relay itself, flow by flow. */
const LOOK_EVERY = 2_000;

const avoidsUdp = (choice: Choice | undefined): boolean =>
  choice?.comparison !== undefined && prefersTcp(choice.comparison);

/** Time alone can change such a choice. */
const isUnsettled = ({ since, memory, comparison }: Choice, now: number): boolean =>
  (since !== undefined && now - since < DWELL_MS) ||
  Boolean(memory?.strained || memory?.ceiling || comparison?.trial || comparison?.throttle);

export function trafficTo(
  peerId: string,
  entries: TproxyConfig['entries'],
  { services, carriers }: TproxyStats,
): Traffic {
  const carried = { out: 0, in: 0 };
  for (const entry of entries) {
    if (entry.peerId !== peerId || entry.transport !== 'auto') continue;
    carried.out += services[entry.serviceId]?.entry.bytesIn ?? 0;
    carried.in += services[entry.serviceId]?.entry.bytesOut ?? 0;
  }
  return { carried, tcp: carriers[peerId]?.phase ?? 'probing' };
}

export function createSelection({
  clock,
  isWanted,
  changedPeers,
  evidence,
  changed,
}: SelectionDependencies): Selection {
  const choices = new Map<string, Choice>();

  const unsettled = new Set<string>();
  let lookedAt = Number.NEGATIVE_INFINITY;

  /** A peer that the last looks have skipped had no traffic until then, so that time is no load. */
  function lastOf(peerId: string): Choice | undefined {
    const last = choices.get(peerId);
    const isSkipped = last?.comparison !== undefined && last.comparison.at < lookedAt - LOOK_EVERY;
    return isSkipped ? { ...last, comparison: { ...last.comparison, at: lookedAt } } : last;
  }

  function review(): void {
    const [due, now] = [changedPeers().union(unsettled), clock.monotonic()];
    unsettled.clear();
    const changes = new Map<string, Choice>();
    for (const peerId of due) {
      if (!isWanted(peerId)) {
        choices.delete(peerId);
        continue;
      }
      const last = lastOf(peerId);
      const choice = chooseTransport(evidence(peerId), last, now);
      // The comparison ignores a look that comes too soon.
      if (isUnsettled(choice, now) || (choice.comparison?.at ?? now) < now) unsettled.add(peerId);
      choices.set(peerId, choice);
      if (choice.transport !== (last?.transport ?? 'tcp') || avoidsUdp(choice) !== avoidsUdp(last))
        changes.set(peerId, choice);
    }
    if (changes.size > 0) changed(changes);
  }

  return {
    ...recurring(clock, LOOK_EVERY, () => {
      review();
      lookedAt = clock.monotonic();
    }),
    review,
    of: (peerId) => choices.get(peerId),
    avoidsUdp: (peerId) => avoidsUdp(choices.get(peerId)),
    throttle(peerId) {
      const throttle = choices.get(peerId)?.comparison?.throttle;
      return throttle?.confirmations ? throttleInWords(throttle) : undefined;
    },
  };
}

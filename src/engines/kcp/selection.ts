/** Keeps, for each peer that services with `transport_type: auto` lead to, the transport chosen for now. */
import { recurring } from '../../scheduling/recurring.ts';
import type { TproxyConfig, TproxyStats } from '../tproxy/contract.ts';
import { type Choice, chooseTransport, type Evidence, throttleInWords } from './choose.ts';
import { prefersTcp, type Traffic } from './compare.ts';

export interface SelectionDependencies {
  readonly clock: {
    /** Milliseconds. */
    monotonic(): number;
    after(ms: number, run: () => void): () => void;
  };
  /** Those that a choice is needed for; one may come twice. */
  readonly peers: () => readonly string[];
  readonly evidence: (peerId: string) => Evidence;
  /** Called once after a review, with the peers whose transport or `avoidsUdp`, not just the reason, has changed. */
  readonly changed: (choices: ReadonlyMap<string, Choice>) => void;
}

export interface Selection {
  start(): void;
  stop(): void;
  /** Looks at every path now. */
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

export function createSelection({ clock, peers, evidence, changed }: SelectionDependencies): Selection {
  const choices = new Map<string, Choice>();

  function review(): void {
    const wanted = new Set(peers());
    for (const peerId of choices.keys()) if (!wanted.has(peerId)) choices.delete(peerId);
    const changes = new Map<string, Choice>();
    for (const peerId of wanted) {
      const last = choices.get(peerId);
      const choice = chooseTransport(evidence(peerId), last, clock.monotonic());
      choices.set(peerId, choice);
      if (choice.transport !== (last?.transport ?? 'tcp') || avoidsUdp(choice) !== avoidsUdp(last))
        changes.set(peerId, choice);
    }
    if (changes.size > 0) changed(changes);
  }

  return {
    ...recurring(clock, LOOK_EVERY, review),
    review,
    of: (peerId) => choices.get(peerId),
    avoidsUdp: (peerId) => avoidsUdp(choices.get(peerId)),
    throttle(peerId) {
      const throttle = choices.get(peerId)?.comparison?.throttle;
      return throttle?.confirmations ? throttleInWords(throttle) : undefined;
    },
  };
}

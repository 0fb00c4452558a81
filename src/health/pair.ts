/**
 * Decides whether a gateway of a pair is fit to hold the shared address. keepalived moves the address when only the holder fails the
 * check, so a dead site must fail neither gateway, or the standby first. Pure: the caller passes the time.
 */
import type { Check } from './evaluate.ts';
import type { PairFault } from './facts.ts';

export interface PairReading {
  /** Monotonic, ms. */
  readonly at: number;
  readonly holdsAddress: boolean;
  /** A full member has the gateway's report about that. */
  readonly isReported: boolean;
  /** The gateway has a network that contains the shared address. */
  readonly hasLan: boolean;
  /** It holds the address, the partner has claimed it later, and nobody in the LAN answers. */
  readonly isCutOff: boolean;
  /** The number of other sites to which this gateway has a service that works. */
  readonly reached: number;
  /** The IDs of the sites to which it has none that works. */
  readonly missed: readonly string[];
  readonly partner: {
    /** The same list of the other gateway. Undefined without a recent answer. */
    readonly missed: readonly string[] | undefined;
    /** The two gateways exchange messages without a third host. */
    readonly hasSession: boolean;
    /** The log says that it took the address last. */
    readonly isActive: boolean;
    /** `down`: no member hears it. */
    readonly state: 'up' | 'down' | 'unknown';
  };
}

/** The time for the partner's answer, ms: one reading. */
const ANSWER_MS = 2_000;
/** By so much one gateway may notice an outage before the other, ms: a busy path fails after 5 s, and an idle one within 19 s. */
const LAG_MS = 20_000;
/** By so much one gateway may notice a return before the other, ms: gossip retries a lost peer every 30 s at the latest. */
const HOLD_DOWN_MS = 45_000;
/** A fault of the address must last so long, ms. A move takes 4 s, and gossip gives a dead partner up after 30 s. */
const CONFIRM_MS: Record<PairFault, number> = {
  unheld: 15_000,
  misplaced: 15_000,
  cut_off: 15_000,
  abandoned: 45_000,
  doubled: 45_000,
};
/** The check still fails for so long after the LAN's return, ms. VRRP then has three advertisements to leave the address with the partner. */
const REJOIN_MS = 4_000;

function faultOf(reading: PairReading): PairFault | undefined {
  const { holdsAddress, isReported, hasLan, isCutOff, reached, missed, partner } = reading;
  if (!hasLan) return 'misplaced';
  // The log of a gateway that is cut off may lack the partner's last report.
  if (!isReported || (reached === 0 && missed.length > 0)) return undefined;
  if (holdsAddress && partner.isActive && partner.state === 'up') return isCutOff ? 'cut_off' : 'doubled';
  if (holdsAddress) return undefined;
  if (!partner.isActive) return 'unheld';
  return partner.state === 'down' ? 'abandoned' : undefined;
}

const sites = (count: number): string => `${count} ${count === 1 ? 'site' : 'sites'}`;

export function createPairJudge(startedAt: number) {
  /** A standby that has just started doesn't know yet which sites it reaches. */
  let heldDownUntil = startedAt + LAG_MS;
  let isolatedSince: number | undefined;
  let cutOffUntil = startedAt;
  let hadSession = false;
  /** The sites that only the partner reaches, each with the time when that began. */
  let behindSince = new Map<string, number>();
  let suspected: { readonly fault: PairFault | undefined; readonly since: number } | undefined;

  function unfitness({
    at,
    holdsAddress,
    isCutOff,
    reached,
    missed,
    partner,
  }: PairReading): string | undefined {
    if (missed.length === 0 || partner.missed !== undefined) hadSession = partner.hasSession;
    const theirs = new Set(partner.missed ?? missed);
    behindSince = new Map(missed.flatMap((id) => (theirs.has(id) ? [] : [[id, behindSince.get(id) ?? at]])));
    const behind = [...behindSince.values()].filter((since) => at - since >= LAG_MS).length;
    const ahead = theirs.size - (missed.length - behindSince.size);

    const isIsolated = reached === 0 && missed.length > 0 && partner.missed === undefined;
    isolatedSince = isIsolated ? (isolatedSince ?? at) : undefined;
    const isolatedMs = at - (isolatedSince ?? at);
    if (isolatedMs >= ANSWER_MS) heldDownUntil = at + HOLD_DOWN_MS;

    if (isCutOff) cutOffUntil = at + REJOIN_MS;
    if (at < cutOffUntil) return 'this gateway reaches no host of its LAN';
    // A holder that has lost its partner too has lost its own uplink. Otherwise the far end may be dead, and the standby must fail first.
    if (isolatedMs >= (holdsAddress && !hadSession ? LAG_MS : 2 * ANSWER_MS))
      return 'this gateway reaches no other site';
    if (behind > ahead) return `the other gateway reaches ${sites(behind)} that this one does not`;
    if (!holdsAddress && at < heldDownUntil)
      return `this standby is ready in ${Math.ceil((heldDownUntil - at) / 1_000)} s, if it reaches a site then`;
    return undefined;
  }

  /** Takes a reading every 2 s. */
  return (reading: PairReading): { readonly check: Check; readonly fault: PairFault | undefined } => {
    const detail = unfitness(reading);
    const fault = faultOf(reading);
    if (suspected === undefined || suspected.fault !== fault) suspected = { fault, since: reading.at };
    return {
      check: { name: 'pair', ok: detail === undefined, detail: detail ?? '-' },
      fault: fault && reading.at - suspected.since >= CONFIRM_MS[fault] ? fault : undefined,
    };
  };
}

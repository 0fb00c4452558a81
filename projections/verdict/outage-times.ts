/** Dates an outage by the time in which its site was not heard. Pure. */
import { byStart, endOf, type Span, spanOver, startOf } from './spans.ts';

interface Silence extends Span {
  /** Undefined if a detector has dated the span. */
  readonly beganBy: string | undefined;
}

/** The hosts of a site in use notice its silence within this time, and it has then begun with the last packet. */
export const PROMPT_MS = 5_000;

/** Any host that heard the site proves that it was up. Silences that share no time are parts of a longer outage. */
function commonTime(silences: readonly Silence[]): Span {
  const { from = null } = silences.toSorted(byStart).at(-1) ?? {};
  const { until } = silences.reduce((first, one) => (endOf(one) < endOf(first) ? one : first));
  return startOf({ from, until }) < endOf({ from, until }) ? { from, until } : spanOver(silences);
}

/**
 * @param detected the span by the detectors, and by the site's own record if it has an `end` of its agent
 * @returns `began_by` only if the start is known no better
 */
export function timesOfOutage(
  detected: Span,
  losses: readonly Silence[],
  end: (Span & { readonly cause: string }) | undefined,
): Span & { readonly began_by?: string } {
  const silences = losses.filter(({ beganBy }) => beganBy !== undefined);
  const [beganBy] = silences.flatMap((one) => one.beganBy ?? []).sort();
  if (beganBy === undefined) return detected;
  const heard = commonTime(silences);
  // A restart of the host that did not hear the site ends its silence, and gossip finds the site missing again.
  const later = losses.filter((one) => one.beganBy === undefined && endOf(one) > endOf(heard));
  const { until } =
    later.length > 0 || (end && endOf(detected) > endOf(heard))
      ? spanOver([heard, detected, ...later])
      : heard;
  // An agent knows the time of its stop, and of a crash only that it came after its last mark.
  const wasUp = end !== undefined && (detected.from ?? '') <= beganBy && byStart(heard, detected) < 0;
  const from = wasUp ? detected.from : heard.from;
  const isKnown =
    (wasUp && end.cause !== 'agent_crashed') || Date.parse(beganBy) - startOf({ from, until }) <= PROMPT_MS;
  return { from, until, ...(!isKnown && { began_by: beganBy }) };
}

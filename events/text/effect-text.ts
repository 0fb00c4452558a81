/** The words for an effect on traffic, in the command line and the console. */
import type { Effect, EffectKind, Fate, FateChange, Flows, Hop } from '../effect.ts';

export const EFFECT_WORDS: Readonly<Record<EffectKind, string>> = {
  unencrypted: 'unencrypted',
  unguarded: 'unencrypted in an outage',
  refused: 'rejected',
  moved: 'different exit',
  carried: 'newly carried',
  failover: 'different failover',
};

const MAX_EXCEPTIONS = 3;

const isAny = (cidr: string): boolean => cidr.endsWith('/0');

function protocolsText({ protocols }: Flows): string {
  if (protocols === null) return '';
  const named = protocols.map(({ protocol, ports }) =>
    protocol === 'other'
      ? 'other protocols'
      : `${protocol.toUpperCase()}${ports === null ? '' : ` ${ports}`}`,
  );
  return ` (${named.join('; ')})`;
}

/** `any -> 10.2.0.0/16 (TCP 22)`. */
export const flowsText = (flows: Flows): string =>
  `${isAny(flows.source_cidr) ? 'any' : flows.source_cidr} -> ${flows.dest_cidr}${protocolsText(flows)}`;

/** An exception names only the sides in which it is narrower. */
function exceptionText(part: Flows, whole: Flows): string {
  const sides = [
    ...(part.source_cidr === whole.source_cidr ? [] : [`from ${part.source_cidr}`]),
    ...(part.dest_cidr === whole.dest_cidr ? [] : [`to ${part.dest_cidr}`]),
  ];
  return sides.join(' ') + (protocolsText(part) === protocolsText(whole) ? '' : protocolsText(part));
}

/** `any -> 10.2.0.0/16 at sydney, except to 10.2.9.0/24`. */
export function subjectText(change: FateChange): string {
  const shown = change.except.slice(0, MAX_EXCEPTIONS).map((part) => exceptionText(part, change));
  const more = change.except_count - shown.length;
  const except =
    shown.length === 0 ? '' : `, except ${shown.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
  return `${flowsText(change)} at ${change.entry.name}${except}`;
}

function hopText({ service, exits: [exit, ...fallbacks], on_failure }: Hop): string {
  const standby = fallbacks.length === 0 ? [] : [`fallback ${fallbacks.map(({ name }) => name).join(', ')}`];
  return `to ${exit?.name} (${[service.name, ...(on_failure === 'reject' ? ['reject'] : []), ...standby].join(', ')})`;
}

/** `to hub (east-hub), then to west (hub-west, reject)`. */
export function fateText({ outcome, hops }: Fate): string {
  if (outcome === 'direct') return 'bypassed';
  const last = hops.at(-1);
  if (outcome === 'carried' || last === undefined) return hops.map(hopText).join(', then ');
  const refusal = `rejected (${last.service.name}${last.exits.length === 0 ? ' has no exit' : ''})`;
  return [...hops.slice(0, -1).map(hopText), refusal].join(', then ');
}

/** Counts the changes of each kind that are not shown, and says if the search was ended. */
export function restLines({ counts, complete }: Effect, shown: readonly FateChange[]): readonly string[] {
  const rest = Object.entries(EFFECT_WORDS).flatMap(([kind, word]) => {
    const more = counts[kind as EffectKind] - shown.filter((one) => one.kind === kind).length;
    return more > 0 ? `${more} more: ${word}` : [];
  });
  return complete ? rest : [...rest, 'The list is incomplete, because too many routes overlap.'];
}

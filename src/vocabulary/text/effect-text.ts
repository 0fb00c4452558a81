/** The words for an effect on traffic, in the command line and the console. */
import type { BetweenSites, Effect, EffectKind, Fate, FateChange, Flows, Hop } from '../effect.ts';
import { BLOCKED_NAME } from '../sites.ts';
import { denialText } from './access-text.ts';

export const EFFECT_WORDS: Readonly<Record<EffectKind, string>> = {
  unencrypted: 'unencrypted',
  unguarded: 'unencrypted in an outage',
  refused: 'rejected',
  moved: 'different exit',
  carried: 'newly carried',
  allowed: 'newly allowed on the uplink',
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

function hopText({ service, exits: [exit, ...fallbacks], on_failure, use_standby }: Hop): string {
  const parts = [
    service.name,
    ...(on_failure === 'reject' ? ['reject'] : []),
    ...(use_standby === false ? ['no standby'] : []),
    ...(fallbacks.length === 0 ? [] : [`fallback ${fallbacks.map(({ name }) => name).join(', ')}`]),
  ];
  return `to ${exit?.name} (${parts.join(', ')})`;
}

/** `to hub (east-hub), then to west (hub-west, reject)`. */
export function fateText({ outcome, hops, denied_by }: Fate): string {
  if (denied_by !== undefined) return `rejected (${denialText(denied_by)})`;
  if (outcome === 'direct') return 'bypassed';
  const last = hops.at(-1);
  if (outcome === 'carried' || last === undefined) return hops.map(hopText).join(', then ');
  const refusal = `rejected (${last.service.name}${last.exits.length === 0 && last.service.name !== BLOCKED_NAME ? ' has no exit' : ''})`;
  return [...hops.slice(0, -1).map(hopText), refusal].join(', then ');
}

const avoidsStandby = ({ hops }: Fate): boolean => hops.some(({ use_standby }) => use_standby === false);

function standbyLines(changes: readonly FateChange[]): readonly string[] {
  const turned = changes.filter(
    ({ before, after }) => after.outcome === 'carried' && avoidsStandby(before) !== avoidsStandby(after),
  );
  return [
    ...(turned.some(({ after }) => avoidsStandby(after))
      ? ["Traffic with 'no standby' will be rejected while only a standby uplink works."]
      : []),
    ...(turned.some(({ before }) => avoidsStandby(before))
      ? ["Traffic that loses 'no standby' may use standby uplinks, which may be metered."]
      : []),
  ];
}

function sitesText(between: BetweenSites | undefined): string {
  if (between === undefined) return '';
  const { common_site, site_count } = between;
  return common_site === null || site_count <= 2
    ? `, between ${site_count} sites`
    : `, between ${common_site} and ${site_count - 1} other sites`;
}

/** The notes below the list: on standby uplinks, on the changes that are not shown, and on a search that was ended. */
export function restLines(
  { counts, complete, between_sites = [], omitted_gateways }: Effect,
  shown: readonly FateChange[],
): readonly string[] {
  const rest = Object.entries(EFFECT_WORDS).flatMap(([kind, word]) => {
    const more = counts[kind as EffectKind] - shown.filter((one) => one.kind === kind).length;
    return more > 0
      ? `${more} more: ${word}${sitesText(between_sites.find((one) => one.kind === kind))}`
      : [];
  });
  const ended = complete ? [] : ['The list is incomplete, because too many routes overlap.'];
  const omitted = omitted_gateways
    ? [
        `The traffic from ${omitted_gateways} more new gateway${omitted_gateways === 1 ? '' : 's'} is not counted. None of it was encrypted before.`,
      ]
    : [];
  return [...rest, ...omitted, ...ended, ...standbyLines(shown)];
}

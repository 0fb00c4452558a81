/** An effect on traffic, for a person. */

import {
  EFFECT_KINDS,
  type Effect,
  type EffectKind,
  exposes,
  type FateChange,
  type RouteUsage,
} from '../../src/vocabulary/effect.ts';
import { PROTECTED_ID } from '../../src/vocabulary/sites.ts';
import { EFFECT_WORDS, fateText, restLines, subjectText } from '../../src/vocabulary/text/effect-text.ts';
import type { Style } from '../output/style.ts';
import { printable } from '../output/terminal.ts';
import { sizeText } from '../text/figures.ts';

const MAX_OF_KIND = 5;
const UNITS = [
  ['day', 86_400],
  ['hour', 3_600],
  ['minute', 60],
  ['second', 1],
] as const;
/** Today counts too, so a week of measurements has six to seven days. */
const WEEK_SECONDS = 6 * 86_400;

const MARKS = {
  unencrypted: ['!', 'red'],
  unguarded: ['!', 'red'],
  refused: ['-', 'red'],
  moved: ['~', 'yellow'],
  carried: ['+', 'green'],
  allowed: ['+', 'green'],
  failover: ['~', 'yellow'],
} as const satisfies Record<EffectKind, readonly [string, keyof Style]>;

/** `2 minutes`, rounded down. */
export function spanText(seconds: number): string {
  const [unit, length] = UNITS.find(([, one]) => seconds >= one) ?? UNITS[3];
  const count = Math.max(0, Math.floor(seconds / length));
  return `${count} ${unit}${count === 1 ? '' : 's'}`;
}

/** `40 GB last week`, or `3 MB in 2 hours` if no more was measured. */
export function bytesText({ bytes, measured_seconds }: RouteUsage): string {
  if (measured_seconds === 0 && bytes === 0) return 'unknown';
  return `${sizeText(bytes)} ${measured_seconds >= WEEK_SECONDS ? 'last week' : `in ${spanText(measured_seconds)}`}`;
}

/** The time since the last use counts only as far as it was measured. */
export function lastUseText({ last_used_at, unused_seconds }: RouteUsage, now: number): string {
  const unused =
    unused_seconds === 0 ? 'last use unknown' : `unused for at least ${spanText(unused_seconds)}`;
  if (last_used_at === null) return unused;
  const seconds = (now - Date.parse(last_used_at)) / 1_000;
  const isMeasured = seconds - unused_seconds < Math.max(60, seconds / 100);
  return `last used ${spanText(seconds)} ago${isMeasured ? '' : ' or later'}`;
}

function usageText({ before, entry, usage }: FateChange, now: number): readonly string[] {
  const [hop] = before.hops;
  if (hop?.route == null || usage === undefined) return [];
  const route = `route ${hop.service.name}/${hop.route}`;
  if (usage === null) return [`${route}: use unknown, no measurements from ${entry.name}`];
  const bytes = bytesText(usage);
  return [`${route}: ${bytes === 'unknown' ? '' : `${bytes}, `}${lastUseText(usage, now)}`];
}

type Item = readonly [FateChange, ...FateChange[]];

/** The internet is dozens of networks. Changes that differ only in their destination share an item if they would fill the list. */
function itemsOf(changes: readonly FateChange[]): readonly Item[] {
  const alike = Map.groupBy(changes, (one) => JSON.stringify({ ...one, dest_cidr: undefined }));
  return [...alike.values()].flatMap((all): readonly Item[] => {
    const [first, ...others] = all;
    return first && all.length > MAX_OF_KIND ? [[first, ...others]] : all.map((one) => [one]);
  });
}

/** The busiest ones of each kind. */
const shownOf = ({ changes }: Effect): readonly Item[] =>
  EFFECT_KINDS.flatMap((kind) =>
    itemsOf(changes.filter((one) => one.kind === kind))
      .toSorted(([a], [b]) => (b.usage?.bytes ?? 0) - (a.usage?.bytes ?? 0))
      .slice(0, MAX_OF_KIND),
  );

const itemText = ([first, ...others]: Item): string =>
  subjectText(
    others.length === 0
      ? first
      : { ...first, dest_cidr: `${first.dest_cidr} and ${others.length} more networks` },
  );

function directLines({
  direct_paths: { ended, allowed } = { ended: 0, allowed: 0 },
}: Effect): readonly string[] {
  const branches = (count: number): string => (count === 1 ? 'One branch' : `${count} branches`);
  return [
    ended > 0
      ? `${branches(ended)} will use no direct path, apart from links. That traffic takes the hub.`
      : [],
    allowed > 0
      ? `${branches(allowed)} will look for direct paths. The hub's firewall does not see that traffic.`
      : [],
  ].flat();
}

/** Without a line end. @param notesNetworks the hosts' networks were asked for, so their lack is news */
export function effectText(effect: Effect, style: Style, now: number, notesNetworks = true): string {
  const shown = shownOf(effect);
  const lines = shown.flatMap((item) => {
    const [change] = item;
    const [mark, colour] = MARKS[change.kind];
    const details = [`${fateText(change.before)} -> ${fateText(change.after)}`, ...usageText(change, now)];
    return [
      `  ${style[colour](`${mark} ${EFFECT_WORDS[change.kind]}:`)} ${printable(itemText(item))}`,
      ...details.map((line) => `      ${printable(line)}`),
    ];
  });
  const unknown = notesNetworks ? effect.unknown_networks.map(({ name }) => name) : [];
  const hosts = unknown.length > 3 ? `${unknown.length} hosts` : unknown.join(', ');
  const notes = [
    ...restLines(effect, shown.flat()),
    ...directLines(effect),
    ...(hosts === '' ? [] : [`The attached networks of ${hosts} are unknown and were not considered.`]),
  ];
  const head =
    lines.length === 0 && effect.complete && !effect.direct_paths
      ? 'Effect on traffic: none.'
      : 'Effect on traffic:';
  return [head, ...lines, ...notes.map((note) => `  ${printable(note)}`), protectionNote(effect) ?? []]
    .flat()
    .join('\n');
}

/** The effect does not know whether the entry reaches such a network by a default route or by a specific one. */
export function protectionNote({ changes }: Effect): string | undefined {
  const lost = changes.find(({ after }) => after.hops.at(-1)?.service.id === PROTECTED_ID);
  return (
    lost &&
    printable(
      `Note: at ${lost.entry.name}, ${lost.dest_cidr} stays blocked from the default route. A specific route of the host would carry its traffic, NOT encrypted. ` +
        "There, 'arctic sites list' shows how to release it.",
    )
  );
}

/** One sentence if traffic loses its encryption, or may. */
export function exposureText(effect: Effect): string | undefined {
  if (effect.counts.unencrypted > 0) return 'Traffic will be bypassed, NOT encrypted.';
  if (exposes(effect)) return 'Traffic will be bypassed, NOT encrypted, while its exit is down.';
  return effect.complete ? undefined : 'Traffic may be bypassed, NOT encrypted.';
}

/** The same in a line for a script's stderr, with the busiest such traffic. */
export function exposureNote(effect: Effect, now: number): string | undefined {
  const [text, [first]] = [exposureText(effect), exposes(effect) ? shownOf(effect).flat() : []];
  if (text === undefined) return undefined;
  if (first === undefined)
    return `Note: ${text.replace('Traffic', 'traffic')} Too many routes overlap to tell for certain.`;
  const more = effect.counts.unencrypted + effect.counts.unguarded - 1;
  const parts = [subjectText(first), ...usageText(first, now), ...(more > 0 ? [`and ${more} more`] : [])];
  return printable(`Note: ${text.replace('Traffic', 'traffic').slice(0, -1)}: ${parts.join('; ')}.`);
}

/** Fits the sections of `status` on one screen. */
import type { Context } from '../context.ts';
import { CONSEQUENCE_INDENT, type ListEntry } from '../text/incidents.ts';
import { entry } from '../text/story.ts';

export interface Section {
  readonly title: string;
  /** The most important first. */
  readonly entries: readonly ListEntry[];
  /** Entries in all, if the agent sent only some. */
  readonly count?: number;
  /** The count is a lower bound. */
  readonly atLeast?: boolean;
  /** So many of the first entries have priority over all others. */
  readonly urgent?: number;
  /** The command that shows the rest. */
  readonly more: string;
}

/** A screen of 24 lines, less the prompt. */
const SCREEN_LINES = 23;
/** Critical incidents take up to so many of them before the other sections get any. */
const MAX_URGENT_LINES = 12;

/** Urgent entries come first, and then the sections take turns at the lines of the screen. A pipe and `isWhole` get every entry. */
export function layOut(
  top: string,
  sections: readonly Section[],
  { output: { columns, style } }: Context,
  isWhole: boolean,
): string {
  const height = (text: string): number => text.split('\n').length;
  let free =
    columns === undefined || isWhole
      ? Number.POSITIVE_INFINITY
      : SCREEN_LINES - height(top) - sections.length;
  const parts = sections.map((section) => ({ ...section, shown: [] as string[] }));
  /** False if the section has no further entry that fits. */
  function grow({ entries, shown }: (typeof parts)[number], room: number): boolean {
    const next = entries[shown.length];
    const text =
      typeof next === 'object'
        ? entry(next.below, columns, CONSEQUENCE_INDENT)
        : next && entry(next, columns);
    if (text === undefined || height(text) > room) return false;
    free -= height(text);
    return shown.push(text) > 0;
  }
  const reserved = Number.isFinite(free) ? Math.max(0, free - MAX_URGENT_LINES) : 0;
  for (const part of parts) while (part.shown.length < (part.urgent ?? 0) && grow(part, free - reserved));
  const turns = parts.flatMap((part) => (part.title === 'Services' ? [part, part, part] : [part]));
  while (turns.filter((part) => grow(part, free)).length > 0);
  const lines = parts.flatMap(({ title, entries, count = entries.length, atLeast, more, shown }) => {
    const rest =
      count === 0
        ? ' none'
        : shown.length < count
          ? style.dim(` ${atLeast ? 'at least ' : ''}${count - shown.length} more in 'arctic ${more}'`)
          : '';
    return [`${style.bold(`${title}:`)}${rest}`, ...shown];
  });
  return `${[top, ...lines].join('\n')}\n`;
}

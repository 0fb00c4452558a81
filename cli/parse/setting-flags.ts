/** The flags of a table of settings, and their values. */
import type { Row } from '../../src/vocabulary/setting.ts';
import type { Flag } from './flag.ts';
import type { Input } from './input.ts';

function typeOf({ kind, ...row }: Row): Flag['type'] {
  // A route's network may be repeated, and the address of an interface may not.
  if (kind === 'cidr') return 'family' in row ? 'text' : 'networks';
  if (kind === 'site') return 'text';
  if (kind === 'peers') return 'list';
  return kind === 'name' || kind === 'peer' || kind === 'address' || kind === 'choice' ? 'text' : kind;
}

export const flagOf = (row: Row): Flag => ({
  name: row.flag,
  type: typeOf(row),
  summary: row.help,
  ...(row.default === true && { negated: true }),
  ...(row.placeholder === undefined ? {} : { value: row.placeholder }),
  ...(row.kind === 'choice' && { choices: row.default === null ? [...row.choices, 'any'] : row.choices }),
  ...((row.kind === 'peer' || row.kind === 'peers') && { completes: 'peer' }),
  ...(row.kind === 'site' && { completes: 'site' }),
});

export function flagValue(row: Row, input: Input): unknown {
  const value =
    input.toggle(row.flag) ?? input.number(row.flag) ?? input.list(row.flag) ?? input.text(row.flag);
  return row.default === null && value === (row.kind === 'choice' ? 'any' : '') ? null : value;
}

/** The settings that were given, by field. */
export const flagValues = (rows: readonly Row[], input: Input): Record<string, unknown> =>
  Object.fromEntries(
    rows.map((row) => [row.field, flagValue(row, input)]).filter(([, value]) => value !== undefined),
  );

export const nothingToChange = (rows: readonly Row[]) =>
  `nothing to change: give ${rows
    .map(({ flag }) => `--${flag}`)
    .join(', ')
    .replace(/, (?=[^,]*$)/, ' or ')}.`;

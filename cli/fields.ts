import { utcText } from '../src/vocabulary/time/moment.ts';

/** A JSON object of unknown shape, such as a file holds. The API's answers have types: see answers.ts. */
export type Row = Readonly<Record<string, unknown>>;

export const isRow = (value: unknown): value is Row =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Text of a field; a dash where it is empty or absent. */
export function show<R extends object>(row: R, field: keyof R): string {
  const value: unknown = row[field];
  if (value === undefined || value === null || value === '') return '-';
  if (Array.isArray(value)) return value.length === 0 ? '-' : value.map(String).join(', ');
  if (typeof value === 'object') return JSON.stringify(value);
  return String(value);
}

export const textOf = <R extends object>(row: R, field: keyof R): string | undefined => {
  const value: unknown = row[field];
  return typeof value === 'string' ? value : undefined;
};

export const yesNo = <R extends object>(row: R, field: keyof R): string =>
  row[field] === true ? 'yes' : 'no';

/** Time for people, to the second, in UTC as the logs have it. */
export function showTime<R extends object>(row: R, field: keyof R): string {
  const value: unknown = row[field];
  if (typeof value !== 'string' || value === '') return '-';
  const time = Date.parse(value);
  return Number.isNaN(time) ? value : utcText(time);
}

import type { BriefService, Peer } from '../answers.ts';
import { show } from '../fields.ts';
import type { Column } from './output.ts';

/**
 * The ids of things that have names. Every command takes either, so on a narrow terminal the names stay whole and the ids go,
 * unless two of these rows have one name.
 */
export const idColumn = (rows: readonly (Peer | BriefService)[]): Column<Peer | BriefService> => {
  const namesDiffer = new Set(rows.map((row) => show(row, 'name'))).size === rows.length;
  return { title: 'ID', value: (row) => show(row, 'id'), ...(namesDiffer ? { dispensable: 1 } : {}) };
};

/**
 * The last row of a report. It states the report's range, and a digest of the annotations, which no export can
 * confirm. The exporter signs it.
 */
import { hash } from 'node:crypto';
import type { Signer } from '../../events/proof/ed25519.ts';
import { inert } from '../vocabulary/text/spreadsheet.ts';
import type { Statement } from './format.ts';
import { isExtent, isFilter } from './line.ts';
import { cellsOf, type Row } from './report-rows.ts';

export const SUMMARY_TYPE = 'report.summary';
const FORMAT = 'arctic-report/1';
/** Characters of one cell; Excel keeps 32,767. A longer statement takes several rows. */
const CELL = 30_000;

export interface Summary extends Statement {
  readonly format: string;
  readonly annotations: string;
}

/** The digest of the rows that are no event, or that carry a mark. A spreadsheet may sort them. */
export class Annotations {
  readonly #digests: string[] = [];

  add(row: Partial<Row>): void {
    this.#digests.push(hash('sha256', JSON.stringify(cellsOf(row).map(inert))));
  }

  digest(): string {
    return hash('sha256', this.#digests.sort().join(''));
  }
}

const messageOf = (text: string): Uint8Array => Buffer.from(`arctic/audit-report/v1\0${text}`);

/** `told`: the cells that say the same for people. */
export function summaryRows(
  statement: Statement,
  told: Pick<Row, 'Time' | 'Host' | 'Event'>,
  annotations: Annotations,
  seal: Pick<Signer, 'sign'> | undefined,
): readonly Partial<Row>[] {
  annotations.add(told);
  const summary: Summary = { format: FORMAT, ...statement, annotations: annotations.digest() };
  // Letters, digits and little else: neither `inert` nor a spreadsheet changes the text.
  const text = JSON.stringify(summary).replaceAll(
    /[^ -:<-~]/g,
    (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
  const Hash = seal === undefined ? '' : `seal ${Buffer.from(seal.sign(messageOf(text))).toString('base64')}`;
  const count = Math.ceil(text.length / CELL);
  return Array.from({ length: count }, (_, at) => ({
    ...(at === count - 1 && { ...told, Hash }),
    Type: SUMMARY_TYPE,
    Before: `part ${at + 1} of ${count}`,
    After: `(${text.slice(at * CELL, (at + 1) * CELL)})`,
  }));
}

export interface StatedSummary {
  readonly summary: Summary;
  readonly told: Pick<Row, 'Time' | 'Host' | 'Event'>;
  readonly seal: { readonly message: Uint8Array; readonly signature: string } | undefined;
}

/** Takes the rows of type `SUMMARY_TYPE`; undefined if they are not as a report has them. */
export function readSummary(given: readonly Row[]): StatedSummary | undefined {
  const rows = given.map((_, at) =>
    given.find(({ Before }) => Before === `part ${at + 1} of ${given.length}`),
  );
  const last = rows.at(-1);
  if (last === undefined) return undefined;
  const { Time, Host, Event, Hash } = last;
  const isBare = (row: Row | undefined) =>
    row !== undefined &&
    /^\(.*\)$/.test(row.After) &&
    row.Actor + row['Actor id'] + row['Source address'] === '' &&
    (row === last || row.Time + row.Host + row.Event + row.Hash === '');
  if (!rows.every(isBare) || !/^(seal \S+)?$/.test(Hash)) return undefined;
  const text = rows.map((row) => row?.After.slice(1, -1)).join('');
  try {
    const summary = JSON.parse(text) as Summary;
    const isDated = !Number.isNaN(Date.parse(summary.exported_at));
    if (summary.format !== FORMAT || !isDated || !isFilter(summary.filter) || !isExtent(summary))
      return undefined;
    const seal =
      Hash === '' ? undefined : { message: messageOf(text), signature: Hash.slice('seal '.length) };
    return { summary, told: { Time, Host, Event }, seal };
  } catch {
    return undefined;
  }
}

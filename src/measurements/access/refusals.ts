/** The access log of one host: one row for each rule, client, server and kind of traffic. Pure. */

export interface Refusal {
  /** Of the rule. */
  readonly key: string;
  readonly client: string;
  /** These three are null in the row that counts the rest of a scan. */
  readonly server: string | null;
  readonly protocol: number | null;
  readonly port: number | null;
  readonly connections: number;
  /** Milliseconds since the epoch. */
  readonly last: number;
}

export interface LogRow extends Refusal {
  readonly first: number;
}

/** The log takes at most 400 kB. */
export const MAX_LOG_ROWS = 2_000;
export const MAX_ROWS_OF_CLIENT = 100;
const MAX_ROWS_OF_STRANGERS = 500;

const idOf = ({ key, client, server, protocol, port }: Refusal): string =>
  [key, client, server, protocol, port].join();

function merged(rows: readonly (Refusal & Partial<LogRow>)[]): readonly LogRow[] {
  const byId = new Map<string, LogRow>();
  for (const row of rows) {
    const [known, first] = [byId.get(idOf(row)), row.first ?? row.last];
    byId.set(idOf(row), {
      ...row,
      connections: row.connections + (known?.connections ?? 0),
      first: Math.min(first, known?.first ?? first),
      last: Math.max(row.last, known?.last ?? 0),
    });
  }
  return [...byId.values()];
}

/** Each list keeps at most the result, so that all keep `total` together. The longest lists lose their rows first. */
function fairShare(lengths: readonly number[], total: number): number {
  let left = total;
  for (const [at, length] of lengths.toSorted((a, b) => a - b).entries()) {
    const share = Math.floor(left / (lengths.length - at));
    if (length > share) return share;
    left -= length;
  }
  return total;
}

/** A row that repeats is more likely a real client's than one of a scan. */
const byWorth = (a: LogRow, b: LogRow): number =>
  Number(b.server === null) - Number(a.server === null) ||
  Number(b.connections > 1) - Number(a.connections > 1) ||
  b.last - a.last;

/**
 * The log with new refusals. The rows that a client has beyond its share are counted in one row without a server.
 * @param isKnown the client is in a site. The others have a smaller part of the log, because anybody can forge such addresses.
 */
export function logWith(
  log: readonly LogRow[],
  refusals: readonly Refusal[],
  isKnown: (client: string) => boolean,
): readonly LogRow[] {
  const { known = [], unknown = [] } = Object.groupBy(merged([...log, ...refusals]), ({ client }) =>
    isKnown(client) ? 'known' : 'unknown',
  );
  const strangers = within(unknown, MAX_ROWS_OF_STRANGERS);
  return [...within(known, MAX_LOG_ROWS - strangers.length), ...strangers];
}

function within(rows: readonly LogRow[], total: number): readonly LogRow[] {
  const byClient = [...Map.groupBy(rows, ({ client }) => client).values()];
  const share = Math.min(
    MAX_ROWS_OF_CLIENT,
    fairShare(
      byClient.map(({ length }) => length),
      total,
    ),
  );
  const kept = byClient.flatMap((own) => {
    if (own.length <= Math.max(1, share)) return own;
    const rest = own.sort(byWorth).splice(Math.max(0, share - 1));
    return merged([...own, ...rest.map((row) => ({ ...row, server: null, protocol: null, port: null }))]);
  });
  return kept.length <= total ? kept : kept.sort(byWorth).slice(0, total);
}

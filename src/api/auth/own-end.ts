/** A limited member speaks only for its own end of its own services. Its other claims are taken out of its answers. */
import type { LogReader } from '../../../events/log/contract.ts';
import { type NameOf, printable } from '../../../events/text/describe.ts';
import { sidesEver } from '../../../projections/history/service-ends.ts';
import { verdictFrom } from '../../../projections/verdict/verdict.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { Verdict } from '../../vocabulary/verdict.ts';

type Row = Record<string, unknown>;
const isRow = (value: unknown): value is Row => typeof value === 'object' && value !== null;

function serviceOf({ service_id, id, period }: Row): string | undefined {
  const named = service_id ?? (isRow(period) ? period['service_id'] : id);
  return typeof named === 'string' && (named !== id || named.startsWith('svc_')) ? named : undefined;
}

/** Changes the answer in place. It has passed its schema. */
export function* keepOwnEnd(
  answer: unknown,
  peer: { readonly id: string; readonly name: string },
  { log, nameOf }: { readonly log: Pick<LogReader, 'pages' | 'origin' | 'claims'>; readonly nameOf: NameOf },
): Work {
  let sides: ReadonlyMap<string, ReadonlySet<string>> | undefined;

  /** Counts name their side. Periods and the states on the map name only their service. */
  function isOwn(row: Row, enclosing: string | undefined): boolean {
    const own = serviceOf(row);
    const held = sides?.get(own ?? enclosing ?? '');
    // A hub passes the counts of its onward service back.
    const { side } = isRow(row['counted']) && row['hub'] === undefined ? row['counted'] : row;
    if (typeof side === 'string' && (own ?? enclosing) !== undefined) return held?.has(side) === true;
    const isClaim = own !== undefined && ('traffic' in row || 'period' in row || 'bits_per_second' in row);
    return !isClaim || held !== undefined;
  }

  function* visit(value: unknown, enclosing: string | undefined): Work {
    if (!isRow(value)) return;
    const own = serviceOf(value);
    if (own !== undefined && typeof value['service'] === 'string')
      value['service'] = nameOf(own) ?? value['service'];
    if (own !== undefined && 'traffic' in value && 'entry' in value) value['entry'] = peer.name;
    const service = own ?? enclosing;
    for (const [key, part] of Object.entries(value)) {
      // The data of an event is signed.
      if (!isRow(part) || key === 'data') continue;
      if (Array.isArray(part) && (service !== undefined || part.some((one) => isRow(one) && serviceOf(one))))
        sides ??= yield* sidesEver(log, peer.id);
      const kept = Array.isArray(part) ? part.filter((one) => !isRow(one) || isOwn(one, service)) : part;
      if (Array.isArray(kept) && kept.length !== part['length']) {
        value[key] = kept;
        if (key === 'faults' && 'exits' in value)
          Object.assign(value, verdictFrom(value as unknown as Verdict));
      }
      yield* visit(kept, service);
    }
    yield;
  }

  if (isRow(answer) && typeof answer['host'] === 'string') answer['host'] = peer.name;
  if (isRow(answer) && 'peer_id' in answer && 'cluster_id' in answer) answer['peer_id'] = peer.id;
  yield* visit(answer, undefined);
}

/** Replaces the characters in the strings of a JSON text that could steer a terminal. A line break could forge a line of the output. */
export const withoutControls = (json: string, isOneLine: boolean): string =>
  json.replaceAll(/\\(?:u[0-9a-fA-F]{4}|["\\/bfnrt])|[^\0-~]/g, (piece) => {
    const character = piece.startsWith('\\') ? String(JSON.parse(`"${piece}"`)) : piece;
    if (character === '\n' || character === '\t') return isOneLine ? ' ' : piece;
    return printable(character) === character ? piece : '\ufffd';
  });

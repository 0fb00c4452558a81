/** The reason that an operator gives for a change: its form in a request, and its event. */
import { isUtf8 } from 'node:buffer';
import { MAX_REASON } from './catalogue/change.ts';
import { CATALOGUE } from './catalogue.ts';
import type { AnyEvent, AnyNewEvent, StoredEvent, Stream } from './envelope.ts';
import type { LogReader } from './log/contract.ts';
import { printable } from './text/describe.ts';

export const REASON_HEADER = 'x-arctic-reason';

/** A reason as one line, or its fault. A blank text is no reason, so an unset variable of a script does no harm. */
export function checkReason(
  text: string,
): { readonly reason: string | undefined } | { readonly fault: string } {
  const reason = text.replaceAll(/\s+/g, ' ').trim();
  const { length } = [...reason];
  if (length > MAX_REASON) return { fault: `has ${length} characters; the maximum is ${MAX_REASON}` };
  if (/[\p{Cc}\p{Cs}]/u.test(reason)) return { fault: 'must not contain control characters' };
  return { reason: reason || undefined };
}

/** A header holds UTF-8, raw or percent-encoded. Node gives each of its bytes as one character. */
export function decodeReason(header: string): ReturnType<typeof checkReason> {
  const bytes = Buffer.from(
    header.replaceAll(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16))),
    'latin1',
  );
  return isUtf8(bytes)
    ? checkReason(bytes.toString())
    : { fault: 'must be UTF-8, with %25 for a percent sign' };
}

const TYPES = { config: 'change.explained', local: 'change.explained_locally' } as const;

type Explanation = Extract<AnyEvent, { readonly type: (typeof TYPES)[Stream] }>;

export const isExplanation = <Event extends { readonly type: string }>(
  event: Event,
): event is Event & Pick<Explanation, 'type' | 'data'> =>
  event.type === TYPES.config || event.type === TYPES.local;

/**
 * The events of a transaction behind their reason. The reason comes first, because members take no event that follows `peer.left`.
 * @param stream `local` keeps the reason on this host, as a change with only local events does
 */
export function withReason(
  events: readonly AnyNewEvent[],
  reason: string | undefined,
  stream: Stream,
): readonly AnyNewEvent[] {
  if (reason === undefined || events.length === 0) return events;
  const shared =
    stream === 'config' ? events.filter(({ type }) => CATALOGUE[type].stream === stream).length : 0;
  const type = shared > 0 ? TYPES.config : TYPES.local;
  return [{ type, entity: 'change', data: { reason, events: shared || events.length } }, ...events];
}

type Placed = Pick<StoredEvent, 'origin' | 'stream' | 'seq' | 'position'>;

/** The reason of an event, given the last explanation before it in the log. */
export function reasonIn(
  explanation: (Placed & Pick<Explanation, 'data'>) | undefined,
  event: Placed,
): string | undefined {
  if (explanation?.origin !== event.origin) return undefined;
  const isLocal = explanation.stream === 'local';
  if (!isLocal && event.stream === 'local') return undefined;
  const distance = isLocal ? event.position - explanation.position : event.seq - explanation.seq;
  return distance >= 1 && distance <= explanation.data.events
    ? printable(explanation.data.reason)
    : undefined;
}

/** The field `reason` of an answer about this event. */
export function reasonOf(log: Pick<LogReader, 'pages'>, event: Placed): { readonly reason?: string } {
  // A damped event lies between two positions, and is no change.
  if (!Number.isInteger(event.position)) return {};
  const filter = { types: Object.values(TYPES), until: event.position, limit: 1 };
  const [[last] = []] = log.pages(filter, { reverse: true });
  const reason = last && isExplanation(last) ? reasonIn(last, event) : undefined;
  return reason === undefined ? {} : { reason };
}

/**
 * Shortens the heartbeats of a pair at rest. A ping or pong that equals that of the session's last whole exchange travels as `{ again }`,
 * with the counter of that exchange. The channel expands it, so the machine sees every heartbeat whole.
 */
import type { Reply, Request } from '../messages.ts';
import type { Session } from '../sessions.ts';

export interface Repeat {
  readonly again: number;
}

/** Both messages are JSON. */
interface Exchange {
  readonly counter: number;
  readonly ping: string;
  readonly pong: string;
}

const isRepeatOf = (value: unknown, known: Exchange | undefined): known is Exchange =>
  known !== undefined && (value as Partial<Repeat> | null)?.again === known.counter;

const exchangeOf = (counter: number, ping: Request, pong: Reply): Exchange | undefined =>
  pong.kind === 'pong' && pong.rest === true
    ? { counter, ping: JSON.stringify(ping), pong: JSON.stringify(pong) }
    : undefined;

export function createRepeats() {
  /** The newest ping of this host. It gets an exchange only with its answer, so a failure leaves none. */
  const asked = new WeakMap<Session, { exchange?: Exchange | undefined }>();
  const answered = new WeakMap<Session, Exchange>();

  return {
    /** The form in which a request travels, and the reader of its answer. */
    ask(session: Session, request: Request, read: (value: unknown) => Reply | undefined) {
      if (request.kind !== 'ping') return { sent: request, read };
      const last = asked.get(session)?.exchange;
      const known = last !== undefined && last.ping === JSON.stringify(request) ? last : undefined;
      const own: { exchange?: Exchange | undefined } = {};
      asked.set(session, own);
      return {
        sent: known ? { again: known.counter } : request,
        read(value: unknown, counter: number): Reply | undefined {
          if (isRepeatOf(value, known)) {
            own.exchange = known;
            return JSON.parse(known.pong);
          }
          const reply = read(value);
          own.exchange = reply && exchangeOf(counter, request, reply);
          return reply;
        },
      };
    },

    /** The whole request, and the form in which its reply travels. Undefined for a repeat of an exchange that a newer one has replaced. */
    receive(session: Session, counter: number, value: unknown) {
      const last = answered.get(session);
      const known = isRepeatOf(value, last) ? last : undefined;
      if (known === undefined && typeof (value as Partial<Repeat> | null)?.again === 'number')
        return undefined;
      return {
        value: known ? (JSON.parse(known.ping) as unknown) : value,
        shorten(request: Request, reply: Reply): Reply | Repeat {
          if (known && known.pong === JSON.stringify(reply)) return { again: known.counter };
          const exchange = exchangeOf(counter, request, reply);
          if (exchange && counter > (answered.get(session)?.counter ?? 0)) answered.set(session, exchange);
          return reply;
        },
      };
    },
  };
}

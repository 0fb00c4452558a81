import { GOSSIP_PATH, type Reply, type Request, readReply, readRequest } from '../messages.ts';
import { REQUEST_TIME_WINDOW } from '../parameters.ts';
import { open, seal, sealedHeader } from '../seal.ts';
import type { Session, Sessions } from '../sessions.ts';
import type { CallResult, Channel, Opened } from './channel-contract.ts';
import type { MachineDeps } from './core.ts';
import { createRepeats, type Repeat } from './repeats.ts';
import { boundsOf } from './skew.ts';

export type { CallResult, Channel, Opened };

/** A message that is sealed for one `path` opens under no other. */
export function createChannel(
  deps: Pick<MachineDeps, 'clock' | 'transport'>,
  sessions: Sessions,
  path = GOSSIP_PATH,
): Channel {
  const repeats = createRepeats();
  const other = (session: Session) => (session.side === 'initiator' ? 'responder' : 'initiator');

  const sealNext = (
    session: Session,
    role: 'request' | 'answer',
    method: string,
    path: string,
    inReplyTo: number,
    value: Request | Reply | Repeat,
  ): { readonly counter: number; readonly body: Uint8Array } => {
    session.sent += 1;
    const counter = session.sent;
    const header = { sessionId: session.id, counter, time: deps.clock.now() };
    const body = seal(session.keys.gossip[session.side], header, { role, method, path, inReplyTo }, value);
    return { counter, body };
  };

  const timely = (session: Session, time: number): boolean =>
    Math.abs(time - deps.clock.now() - session.offset) <= REQUEST_TIME_WINDOW;

  const channel: Channel = {
    call(peer, endpoints, request, timeoutMs, done) {
      const session = sessions.forSending(peer);
      if (session === undefined || endpoints.length === 0) return done({ ok: false, fault: 'no_session' });
      const { sent, read } = repeats.ask(session, request, readReply);
      let sealed: ReturnType<typeof sealNext>;
      try {
        sealed = sealNext(session, 'request', 'POST', path, 0, sent);
      } catch (error) {
        if (!(error instanceof RangeError)) throw error;
        return done({ ok: false, fault: 'too_large', session });
      }
      let startedAt = deps.clock.monotonic();
      const renew = (): Uint8Array => {
        // The keys of a session that has ended are erased.
        if (sessions.find(session.id) === undefined) return sealed.body;
        sealed = sealNext(session, 'request', 'POST', path, 0, request);
        startedAt = deps.clock.monotonic();
        return sealed.body;
      };
      deps.transport.post(
        { endpoints, path, contentType: 'application/octet-stream', body: sealed.body, renew, timeoutMs },
        (outcome) => {
          if (outcome.kind === 'fault') return done({ ok: false, fault: outcome.fault, session });
          if (outcome.status === 401) return done({ ok: false, fault: 'no_session', session });
          const invalid = { ok: false, fault: 'invalid', session } as const;
          if (sessions.find(session.id) === undefined) return done(invalid);
          const foreign = (): void =>
            outcome.judge?.(false) ? channel.call(peer, endpoints, request, timeoutMs, done) : done(invalid);
          const header = outcome.status === 200 ? sealedHeader(outcome.body) : undefined;
          if (header?.sessionId !== session.id) return foreign();
          const opened = open(
            session.keys.gossip[other(session)],
            header,
            { role: 'answer', method: 'POST', path, inReplyTo: sealed.counter },
            outcome.body,
          );
          if (opened === undefined) return foreign();
          outcome.judge?.(true);
          const reply = read(opened.value, sealed.counter);
          if (reply === undefined) return done(invalid);
          const skew = boundsOf(deps.clock.now() - header.time, deps.clock.monotonic() - startedAt);
          done({ ok: true, reply, session, skew, endpoint: outcome.endpoint });
        },
      );
    },
    open(method, path, body) {
      const header = sealedHeader(body);
      if (header === undefined) return 'refused';
      const session = sessions.find(header.sessionId);
      if (session === undefined) return 'unknown';
      const opened = open(
        session.keys.gossip[other(session)],
        header,
        { role: 'request', method, path, inReplyTo: 0 },
        body,
      );
      // Authenticity first: a forged counter must not move the window.
      if (opened === undefined || !session.window.accept(header.counter)) return 'refused';
      if (!timely(session, header.time)) return 'unknown';
      const received = repeats.receive(session, header.counter, opened.value);
      if (received === undefined) return 'unknown';
      const request = readRequest(received.value);
      if (request === undefined) return 'refused';
      return {
        session,
        request,
        skew: boundsOf(deps.clock.now() - header.time),
        answer: (reply) =>
          sealNext(session, 'answer', method, path, header.counter, received.shorten(request, reply)).body,
      };
    },
  };
  return channel;
}

import type { ServerResponse } from 'node:http';
import type { FastifyReply } from 'fastify';
import type { Logger } from 'pino';
import type { Position } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import type { Log, ReadFilter } from '../../events/log/contract.ts';
import { SPAN } from './event-pages.ts';
import type { EventRows, ListedEvent } from './event-rows.ts';
import { clientGone } from './http/client-gone.ts';

/** Comments that keep proxies from closing a silent stream. */
const KEEPALIVE_MS = 15_000;
/** Events read in one turn (some 20 ms), and the most that a slow reader holds in memory. */
const PAGE = 100;
/** Read while the request is answered, and many requests can arrive in one turn. */
const FIRST_PAGE = 5;

interface Reader {
  readonly mayGoOn: () => boolean;
  /** Each event has its type as its name. */
  readonly named: boolean;
}

/** Server-sent events (WHATWG HTML 9.2) of the log; the id of each is its position, from which a reader resumes. */
export interface EventStreams {
  /**
   * Sends everything after `position` that fits, then follows as long as `mayGoOn`. Takes the reply over. Throws what reading
   * the first page throws, so that a reader who comes back for events that cannot be read is told so.
   */
  open(reply: FastifyReply, filter: ReadFilter, position: Position, reader: Reader): FastifyReply;
  /** Ends all streams; their readers come back to whoever answers next. */
  close(): void;
}

/** What follows a position: a page at most. */
interface Part {
  readonly events: readonly ListedEvent[];
  /** Everything up to here has been looked at. */
  readonly reached: Position;
  readonly more: boolean;
}

export function createEventStreams(deps: {
  readonly log: Log;
  readonly rows: Pick<EventRows, 'listed'>;
  readonly clock: Clock;
  readonly logger: Logger;
}): EventStreams {
  const { log, rows, clock, logger } = deps;
  const open = new Set<() => void>();
  // All streams together read one page a turn, so their number does not lengthen a turn.
  const waiting: (() => void)[] = [];
  const serveNext = () => {
    waiting[0]?.();
    waiting.shift();
    if (waiting.length > 0) setImmediate(serveNext);
  };
  const inTurn = (read: () => void) => {
    if (waiting.push(read) === 1) setImmediate(serveNext);
  };
  const partAfter = (filter: ReadFilter, position: Position, limit = PAGE): Part => {
    const head = log.head;
    const end = Math.max(position, Math.min(head, position + (SPAN * limit) / PAGE)) as Position;
    const until = Math.min(end, filter.until ?? end) as Position;
    const page = log.read({ ...filter, after: position, until, limit });
    const last = page.at(-1);
    const reached = page.length === limit && last !== undefined ? last.position : end;
    return { events: rows.listed(page), reached, more: reached < head };
  };
  return {
    open(reply, filter, position, reader) {
      clientGone(reply).throwIfAborted();
      // A log that was restored may end before what its reader has seen of it. What it writes from now on is new all the same.
      const first = partAfter(filter, Math.min(position, log.head) as Position, FIRST_PAGE);
      const requestId = reply.request.id;
      reply.hijack();
      reply.raw.writeHead(200, {
        'content-type': 'text/event-stream; charset=utf-8',
        'cache-control': 'no-store',
        'x-request-id': requestId,
        'x-accel-buffering': 'no',
        // The socket ends with the stream, so that a stopping agent has nobody to wait for.
        connection: 'close',
      });
      const source = {
        log,
        clock,
        ...reader,
        inTurn,
        after: (reached: Position) => partAfter(filter, reached),
      };
      const end = follow(reply.raw, first, source, (error) => {
        open.delete(end);
        if (error !== undefined)
          logger.error(
            { err: error, request_id: requestId },
            'an event stream ended: the next event cannot be read',
          );
      });
      open.add(end);
      return reply;
    },
    close() {
      for (const end of [...open]) end();
    },
  };
}

/** Reads a page whenever the socket has room and the log has news, so a slow reader costs one page and never the log. */
function follow(
  socket: ServerResponse,
  first: Part,
  source: Reader & {
    readonly log: Pick<Log, 'subscribe'>;
    readonly clock: Clock;
    readonly inTurn: (read: () => void) => void;
    readonly after: (position: Position) => Part;
  },
  onEnd: (error?: unknown) => void,
): () => void {
  const { log, clock, mayGoOn, after } = source;
  let position = first.reached;
  let ended = false;
  let full = false;
  let cancelKeepalive = () => {};
  let scheduled = false;

  const end = (error?: unknown) => {
    if (ended) return;
    ended = true;
    unsubscribe();
    cancelKeepalive();
    socket.end();
    onEnd(error);
  };
  const send = ({ events, reached }: Part) => {
    for (const event of events) {
      const name = source.named ? `event: ${event.type}\n` : '';
      full = !socket.write(`id: ${event.position}\n${name}data: ${JSON.stringify(event)}\n\n`) || full;
    }
    position = reached;
  };
  const pump = () => {
    scheduled = false;
    if (ended) return;
    if (!mayGoOn()) return end();
    try {
      const part = after(position);
      send(part);
      // In a turn of its own: other work of the agent goes on between.
      if (part.more) wake();
    } catch (error) {
      // Nobody waits for this call: what it throws would stop the agent.
      end(error);
    }
  };
  const wake = () => {
    if (scheduled || full) return;
    scheduled = true;
    source.inTurn(pump);
  };
  const keepalive = () => {
    if (!mayGoOn()) return end();
    if (!full) socket.write(': keepalive\n\n');
    cancelKeepalive = clock.after(KEEPALIVE_MS, keepalive);
  };
  const unsubscribe = log.subscribe(wake);
  socket.on('drain', () => {
    full = false;
    wake();
  });
  socket.on('close', () => end());
  socket.on('error', () => end());
  // Sends the head at once, so that the reader knows it is connected.
  socket.write(': arctic event stream\nretry: 1000\n\n');
  send(first);
  cancelKeepalive = clock.after(KEEPALIVE_MS, keepalive);
  wake();
  return () => end();
}

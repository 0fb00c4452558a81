import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import type { FastifyReply } from 'fastify';
import type { Logger } from 'pino';
import type { Log } from '../../../events/log/contract.ts';
import { inSlices, nextSlice, type Work } from '../../scheduling/slices.ts';
import type { Position } from '../../vocabulary/brand.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import { clientGone } from '../http/client-gone.ts';
import { readEvents, type Selection, SPAN } from './event-pages.ts';
import type { EventRows } from './event-rows.ts';

/** Comments that keep proxies from closing a silent stream. */
const KEEPALIVE_MS = 15_000;
/** Events that a stream reads before the next stream's turn, and the most that a slow reader holds in memory. */
const PAGE = 50;

interface Reader {
  readonly mayGoOn: () => boolean;
  /** Each event has its type as its name. */
  readonly named: boolean;
}

/** Server-sent events (WHATWG HTML 9.2) of the log; the id of each is its position, from which a reader resumes. */
export interface EventStreams {
  /**
   * Takes the reply over, sends the matching events after `position`, and follows the log while `mayGoOn`. Rejects if the first
   * page is unreadable, so that a client who reconnects learns why its stream ended.
   */
  serve(reply: FastifyReply, filter: Selection, position: Position, reader: Reader): Promise<void>;
  /** Ends all streams. Their clients reconnect. */
  close(): void;
}

interface Page {
  readonly text: string;
  /** The log has been searched up to here. */
  readonly reached: Position;
}

export function createEventStreams(deps: {
  readonly log: Log;
  readonly rows: Pick<EventRows, 'listed'>;
  readonly clock: Clock;
  readonly logger: Logger;
}): EventStreams {
  const { log, rows, clock, logger } = deps;
  const open = new Set<ServerResponse>();
  let closed = false;
  let lastRead: Promise<unknown> = Promise.resolve();

  /** The streams read one after the other, so a hundred of them get no more slices than one reconciler. */
  function inTurn(work: Work<Page>, gone: AbortSignal): Promise<Page> {
    const page = lastRead.then(nextSlice).then(() => inSlices(work, gone));
    lastRead = page.catch(() => {});
    return page;
  }

  function* pageAfter(filter: Selection, after: Position, { named }: Reader): Work<Page> {
    const end = Math.min(log.head, after + SPAN) as Position;
    const until = Math.min(end, filter.until ?? end) as Position;
    const events = yield* readEvents(log, { ...filter, after, until, limit: PAGE }, { reverse: false });
    let text = '';
    for (const event of yield* rows.listed(events)) {
      text += `id: ${event.position}\n${named ? `event: ${event.type}\n` : ''}data: ${JSON.stringify(event)}\n\n`;
      yield;
    }
    return { text, reached: events[PAGE - 1]?.position ?? end };
  }

  /** Reads a page whenever the socket has room and the log has news. */
  async function follow(reply: FastifyReply, filter: Selection, first: Page, reader: Reader): Promise<void> {
    const { raw } = reply;
    const gone = clientGone(reply);
    const mayGoOn = () => !closed && !raw.writableEnded && reader.mayGoOn();
    let wake = () => {};
    const unsubscribe = log.subscribe(() => wake());
    gone.addEventListener('abort', () => wake());
    let cancelKeepalive = clock.after(KEEPALIVE_MS, function keepalive() {
      if (!mayGoOn()) return void raw.end();
      if (!raw.writableNeedDrain) raw.write(': keepalive\n\n');
      cancelKeepalive = clock.after(KEEPALIVE_MS, keepalive);
    });
    open.add(raw);
    try {
      for (let page = first; mayGoOn(); page = await inTurn(pageAfter(filter, page.reached, reader), gone)) {
        if (page.text !== '' && !raw.write(page.text)) await once(raw, 'drain', { signal: gone });
        if (page.reached >= log.head && !gone.aborted)
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
      }
    } catch (err) {
      if (!gone.aborted && !closed)
        logger.error(
          { err, request_id: reply.request.id },
          'an event stream ended: the next event cannot be read',
        );
    } finally {
      open.delete(raw);
      unsubscribe();
      cancelKeepalive();
      raw.end();
    }
  }

  return {
    async serve(reply, filter, position, reader) {
      // A restored log may end before the client's position. Its next events are new all the same.
      const after = Math.min(position, log.head) as Position;
      const first = await inTurn(pageAfter(filter, after, reader), clientGone(reply));
      reply.hijack();
      reply.raw.writeHead(200, {
        'content-type': 'text/event-stream; charset=utf-8',
        'cache-control': 'no-store',
        'x-request-id': reply.request.id,
        'x-accel-buffering': 'no',
        // The socket ends with the stream, so that a stopping agent has nobody to wait for.
        connection: 'close',
      });
      reply.raw.on('error', () => reply.raw.destroy());
      // Sends the head at once, so that the reader knows it is connected.
      reply.raw.write(': arctic event stream\nretry: 1000\n\n');
      await follow(reply, filter, first, reader);
    },
    close() {
      closed = true;
      for (const response of open) response.end();
    },
  };
}

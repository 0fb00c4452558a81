/** Admission of expensive requests. Each kind has a lane with a few slots, so that a flood of one kind delays no other. */
import type { FastifyReply, FastifyRequest, RouteOptions } from 'fastify';
import { nextSlice } from '../../scheduling/slices.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { clientGone } from '../http/client-gone.ts';
import { wantsEventStream } from '../http/negotiation.ts';
import { HttpRefusal } from '../http/refusal.ts';
import type { ApiDeps } from '../ports.ts';
import { LANES, type LaneName, MOST_WAITING, STALLED_SECONDS } from '../schemas/lanes.ts';
import type { Operation } from '../schemas/operation.ts';
import { createPacing } from './pacing.ts';

type Deps = Pick<ApiDeps, 'clock' | 'logger' | 'acknowledgedBytes'>;

/** The hold of one request on a lane. It ends when the answer has ended and the handler has returned. */
interface Slot {
  readonly reply: FastifyReply;
  holds: number;
  /** Bytes of the connection in the awaited direction, at the last look. */
  moved: number;
  stalledSeconds: number;
}

/** A handler may return its reply. Fastify never settles that for a client that has gone, so the handler would keep its slot. */
function settleWithConnection(reply: FastifyReply): void {
  const gone = clientGone(reply);
  const value: FastifyReply['then'] = (fulfilled) => {
    if (gone.aborted || reply.sent) fulfilled();
    else gone.addEventListener('abort', () => fulfilled());
  };
  Object.defineProperty(reply, 'then', { value });
}

function createLane(name: LaneName, { clock, logger, acknowledgedBytes }: Deps) {
  const { slots, waitSeconds, of } = LANES[name];
  const taken = new Map<FastifyReply, Slot>();
  /** Oldest first. Each function gives its request a slot. */
  const waiting = new Set<() => void>();
  const pace = createPacing();
  let stopWatching: (() => void) | undefined;

  const full = () =>
    new HttpRefusal(
      new ArcticError(
        'UNAVAILABLE',
        `the agent is already serving ${slots} ${of}, its limit; try again later.`,
      ),
      { headers: { 'retry-after': String(STALLED_SECONDS) } },
    );

  /** Runs every second while requests wait, and disconnects one stalled client for each of them. */
  function watch(): void {
    stopWatching = clock.after(1_000, watch);
    let wanted = waiting.size;
    for (const slot of taken.values()) {
      const { socket, id, raw } = slot.reply.request;
      const isAnswering = socket.writableLength > 0;
      const moved = isAnswering ? acknowledgedBytes(socket) : socket.bytesRead;
      const isStalled = (isAnswering || raw.complete === false) && moved === slot.moved;
      slot.stalledSeconds = isStalled ? slot.stalledSeconds + 1 : 0;
      slot.moved = moved;
      if (slot.stalledSeconds < STALLED_SECONDS || wanted === 0) continue;
      wanted -= 1;
      logger.warn(
        { request_id: id, address: socket.remoteAddress, lane: name },
        `a client that stopped ${isAnswering ? 'reading' : 'sending'} was disconnected, because other requests wait`,
      );
      socket.destroy();
    }
  }

  function release(slot: Slot): void {
    slot.holds -= 1;
    if (slot.holds > 0) return;
    taken.delete(slot.reply);
    const [next] = waiting;
    next?.();
  }

  function take(reply: FastifyReply): void {
    const slot = { reply, holds: 1, moved: -1, stalledSeconds: 0 };
    taken.set(reply, slot);
    clientGone(reply).addEventListener('abort', () => release(slot));
  }

  /** Resolves with whether the request got a slot. */
  const wait = (reply: FastifyReply) =>
    new Promise<boolean>((resolve) => {
      const leave = (admitted: boolean) => {
        if (!waiting.delete(admit)) return;
        cancel();
        if (waiting.size === 0) stopWatching?.();
        if (admitted) take(reply);
        resolve(admitted);
      };
      const admit = (): void => leave(true);
      const giveUp = () => leave(false);
      const cancel = clock.after(waitSeconds * 1_000, giveUp);
      clientGone(reply).addEventListener('abort', giveUp);
      if (waiting.add(admit).size === 1) stopWatching = clock.after(1_000, watch);
    });

  return {
    async enter(reply: FastifyReply): Promise<void> {
      clientGone(reply).throwIfAborted();
      if (taken.size < slots) return take(reply);
      if (waiting.size < MOST_WAITING && (await wait(reply))) return;
      // Requests that arrived together also time out together.
      await pace(reply);
      clientGone(reply).throwIfAborted();
      throw full();
    },
    /** Handlers start one a turn, because each may take a few milliseconds to capture its moment. */
    async run(reply: FastifyReply, handle: () => unknown): Promise<unknown> {
      await nextSlice();
      const slot = taken.get(reply);
      if (slot === undefined) throw clientGone(reply).reason;
      slot.holds += 1;
      settleWithConnection(reply);
      try {
        return await handle();
      } finally {
        release(slot);
      }
    },
  };
}

function laneOf({ query, headers, routeOptions }: FastifyRequest, usual: LaneName): LaneName {
  if (routeOptions.url === '/v1/events' && wantsEventStream(headers.accept)) return 'stream';
  return 'at' in Object(query) ? 'past' : usual;
}

/** The result puts a route into the lane of its operation. A request waits after it is authorised and before its body is read. */
export function createLanes(deps: Deps): (route: RouteOptions, operation: Operation) => void {
  const lanes = new Map<string, ReturnType<typeof createLane>>();
  return (route, { lane: usual, forSites }) => {
    if (usual === undefined && forSites === undefined) return;
    const laneFor = (request: FastifyRequest) => {
      const site = request.caller?.site?.id;
      const name = site === undefined ? usual && laneOf(request, usual) : 'site';
      if (name === undefined) return undefined;
      const lane = lanes.get(site ?? name) ?? createLane(name, deps);
      lanes.set(site ?? name, lane);
      return lane;
    };
    const { handler } = route;
    const enter = async (request: FastifyRequest, reply: FastifyReply) => laneFor(request)?.enter(reply);
    route.preParsing = [route.preParsing ?? [], enter].flat();
    route.handler = (request, reply) => {
      const handle = () => handler.call(request.server, request, reply);
      return laneFor(request)?.run(reply, handle) ?? handle();
    };
  };
}

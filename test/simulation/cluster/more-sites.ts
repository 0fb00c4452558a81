/**
 * Shows the command line a large cluster, which would take too long to simulate. A proxy repeats every row about a branch in the
 * agents' responses under new names and IDs, and lets that branch respond for its copies.
 */
import { Agent, createServer, type IncomingMessage, request } from 'node:http';
import { connect } from './socket.ts';
import { replace } from './time.ts';
import type { World } from './world.ts';

/** `ids`: of the branch's gateway, its site and its services. */
export interface Original {
  readonly name: string;
  readonly ids: readonly string[];
  readonly copies: number;
}

function copiesOf({ name, ids, copies }: Original) {
  const mention = new RegExp(`${ids.join('|')}|\\b${name}\\b`, 'g');
  const suffix = (copy: number) => `-${copy + 1}`;
  const ofCopy = new RegExp(`(${ids.join('|')})(?:-(\\d+))?`, 'g');
  const asCopy = (text: string, copy: number) =>
    copy === 0 ? text : text.replace(mention, `$&${suffix(copy)}`);
  function repeat(value: unknown): unknown {
    if (Array.isArray(value))
      return value.flatMap((row) => {
        const text = JSON.stringify(row);
        if (text.search(mention) < 0) return [row];
        return Array.from({ length: copies + 1 }, (_, copy) => JSON.parse(asCopy(text, copy)));
      });
    if (value === null || typeof value !== 'object') return value;
    // The lists of changes have a limit.
    return Object.fromEntries(
      Object.entries(value).map(([key, one]) => [key, key === 'changes' ? one : repeat(one)]),
    );
  }
  return {
    toOriginal: (text: string) => text.replace(ofCopy, '$1'),
    /** @param asked the URL and the member of the request */
    respond(asked: string, body: string): string {
      const [found] = asked.matchAll(ofCopy);
      return found ? asCopy(body, Number(found[2] ?? 1) - 1) : JSON.stringify(repeat(JSON.parse(body)));
    },
  };
}

const textOf = async (stream: IncomingMessage) => Buffer.concat(await stream.toArray()).toString();

export function withMoreSites<T>(
  world: World,
  originals: readonly Original[],
  job: () => Promise<T>,
): Promise<T> {
  const branches = originals.map(copiesOf);
  const toOriginal = (text: string) => branches.reduce((all, one) => one.toOriginal(all), text);
  // Simulated connections share one port, so the agent counts their requests as those of one connection.
  const agent = Object.assign(new Agent({ maxSockets: 8 }), {
    createConnection: Agent.prototype.createConnection,
  });
  const proxy = createServer(async (asked, reply) => {
    const { method, url, socket } = asked;
    const headers = JSON.parse(toOriginal(JSON.stringify(asked.headers)));
    const given = await textOf(asked);
    request(
      `http://${socket.localAddress}:${socket.localPort}${toOriginal(url)}`,
      { method, headers, agent },
      async (answer) => {
        const about = `${url} ${asked.headers['x-arctic-peer']}`;
        const body = branches.reduce((text, one) => one.respond(about, text), await textOf(answer));
        reply.writeHead(answer.statusCode, { 'content-type': 'application/json' }).end(body);
      },
    )
      .on('error', () => socket.destroy())
      .end(given);
  });
  const owner = { sockets: new Set(), whenAwake: (run) => run() };
  function toProxy({ host: address, port }) {
    const path = { time: world.time, delayMs: 0, passes: () => true };
    const [near, served] = connect(
      path,
      { owner, address: '127.0.0.1', port: 40_000 },
      { owner, address, port },
    );
    proxy.emit('connection', served);
    return near;
  }
  const restore = replace([Agent.prototype, 'createConnection', toProxy]);
  return job().finally(restore);
}

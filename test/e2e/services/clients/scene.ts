/** Two clients on a full line between real agents. The bytes that each client's receiver has counted are the witness. */
import { Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { loadAddon } from '../../../../src/native/addon.ts';
import { openDialer } from '../../../../src/native/transparent.ts';
import { callerOf, createCluster, eventually } from '../../scenes/cluster.ts';
import { siteOf } from '../../scenes/routed-site.ts';

const FLOOD = fileURLToPath(new URL('./flood-process.ts', import.meta.url));
const [MODEST, GREEDY, SERVER] = ['10.91.1.3', '10.91.1.2', '10.91.3.2'];
export const MBIT = 20;
/** Five seconds of the line. */
const STRETCH = (5 * MBIT * 1e6) / 8;
const PATIENCE = 120_000;
const BLOCK = Buffer.alloc(65_536);

type Way = 'down' | 'up';
/** TCP connections, or UDP flows with their Mbit/s together. */
export type Greed = { readonly tcp: number } | { readonly udp: number; readonly mbit: number };
interface Load {
  bytes(): number;
  stop(): unknown;
}

export async function createScene(service: Record<string, unknown>, threads: number, rateMbit: number) {
  const { lab, member } = await createCluster({
    link: { rateMbit, delayMs: 20, queueMs: 200 },
    env: { RELAY_THREADS: String(threads) },
  });
  const site = siteOf(lab, member(0), member(1));
  const path = await site.route();
  await callerOf(member(0))('PUT', path, service);
  await eventually(
    'the service has its transport',
    async () =>
      JSON.parse(await callerOf(member(0))('GET', path)).carried_by.transport === service['transport_type'],
    PATIENCE,
  );
  const call = callerOf(member(0));
  await site.sh('client', `ip address add ${MODEST}/24 dev eth0`);
  let lastPort = 9_000;

  async function transfer(way: Way, sourceAddress: string, count: number): Promise<Load> {
    const port = ++lastPort;
    let bytes = 0;
    const receive = (socket: Socket) => socket.on('data', ({ length }) => (bytes += length));
    function send(socket: Socket): void {
      const fill = (): void => {
        while (socket.write(BLOCK));
      };
      socket.on('drain', fill);
      fill();
    }
    const close = await site.serve('server', port, way === 'down' ? send : receive);
    const sockets = Array.from({ length: count }, () => {
      const fd = openDialer(loadAddon(), { netnsPath: site.path('client'), sourceAddress });
      return new Socket({ fd, ...{ manualStart: true } }).on('error', () => undefined).connect(port, SERVER);
    });
    sockets.forEach(way === 'down' ? receive : send);
    return { bytes: () => bytes, stop: () => [close(), sockets.map((socket) => socket.resetAndDestroy())] };
  }

  function flood(way: Way, flows: number, mbit: number): Load {
    const port = ++lastPort;
    const start = (host: string, ...argv: (string | number)[]) =>
      lab.spawn(host, [
        process.execPath,
        `--import=${import.meta.resolve('tsx')}`,
        FLOOD,
        ...argv.map(String),
      ]);
    const server = start('server', way === 'down' ? mbit : 0, port);
    const client = start('client', way === 'up' ? mbit : 0, port, SERVER, flows);
    return {
      bytes: () => Number(/(\d+)\n$/.exec((way === 'down' ? client : server).output())?.[1] ?? 0),
      stop: () => Promise.all([server.stop(), client.stop()]),
    };
  }

  /** Gives the modest client a service of its own. Answers a function that sets the classes of both services. */
  async function separate() {
    const own = { ...service, name: 'modest', target_peer_id: member(1).identity.peer_id };
    const second = `/v1/services/${JSON.parse(await call('POST', '/v1/services', own)).id}`;
    const route = { priority: 200, source_cidr: `${MODEST}/32`, dest_cidr: `${SERVER}/32` };
    await call('POST', `${second}/routes`, { routes: [route] });
    return async (greedy: string, modest: string): Promise<void> => {
      await call('PUT', path, { traffic_class: greedy });
      await call('PUT', second, { traffic_class: modest });
    };
  }

  /** The part of one connection, which begins on a full line. `meanwhile` runs once it has begun. */
  async function shareBeside(greed: Greed, way: Way, meanwhile?: () => Promise<void>): Promise<number> {
    const greedy =
      'tcp' in greed ? await transfer(way, GREEDY, greed.tcp) : flood(way, greed.udp, greed.mbit);
    const loads = [greedy];
    async function carry(bytes: number): Promise<number[]> {
      const before = loads.map((load) => load.bytes());
      return eventually(
        'the line carries',
        async () => {
          const since = loads.map((load, at) => load.bytes() - (before[at] ?? 0));
          return since.reduce((sum, one) => sum + one) >= bytes && since;
        },
        PATIENCE,
      );
    }
    await carry(STRETCH / 2);
    loads.push(await transfer(way, MODEST, 1));
    await meanwhile?.();
    await carry(STRETCH / 2);
    const [many = 0, one = 0] = await carry(STRETCH);
    await Promise.all(loads.map((load) => load.stop()));
    return one / (one + many);
  }
  return { separate, shareBeside, destroy: () => lab.destroy() };
}

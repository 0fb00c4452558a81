/** Real agents share a full line between two clients. The bytes that each client's receiver has counted are the witness. */
import { Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { loadAddon } from '../../../../src/native/addon.ts';
import { openDialer } from '../../../../src/native/transparent.ts';
import { callerOf, createCluster, eventually } from '../../scenes/cluster.ts';
import { siteOf } from '../../scenes/routed-site.ts';

const FLOOD = fileURLToPath(new URL('./flood-process.ts', import.meta.url));
const [MODEST, GREEDY, SERVER] = ['10.91.1.3', '10.91.1.2', '10.91.3.2'];
const MBIT = 20;
/** Five seconds of the line. */
const STRETCH = (5 * MBIT * 1e6) / 8;
const PATIENCE = 120_000;
const BLOCK = Buffer.alloc(65_536);

type Way = 'down' | 'up';
/** TCP connections, or UDP flows with their Mbit/s together. */
type Greed = { readonly tcp: number } | { readonly udp: number; readonly mbit: number };
interface Load {
  bytes(): number;
  stop(): unknown;
}

async function createScene(service: Record<string, unknown>, threads: number, rateMbit: number) {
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

  /** The part of one connection, which begins on a full line. */
  async function shareBeside(greed: Greed, way: Way): Promise<number> {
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
    await carry(STRETCH / 2);
    const [many = 0, one = 0] = await carry(STRETCH);
    await Promise.all(loads.map((load) => load.stop()));
    return one / (one + many);
  }
  return { shareBeside, destroy: () => lab.destroy() };
}

const CONNECTIONS = { tcp: 32 };
/** None of these flows is bulk by itself. */
const SWARM = { udp: 32, mbit: 2 * MBIT };
const FLOODS = { udp: 8, mbit: 3 * MBIT };
const SCENES: readonly (readonly [Record<string, unknown>, threads: number, ...Greed[]])[] = [
  [{ transport_type: 'kcp' }, 1, CONNECTIONS, FLOODS, SWARM],
  [{ transport_type: 'tcp' }, 1, CONNECTIONS],
  [{ transport_type: 'tcp' }, 4, CONNECTIONS, FLOODS, SWARM],
  [{ transport_type: 'tcp', bandwidth_limit_mbps: MBIT }, 2, CONNECTIONS],
];

t.setTimeout(3_600_000);
for (const [service, threads, ...greeds] of SCENES) {
  t.test(`${JSON.stringify(service)} on ${threads} threads`, { timeout: 900_000 }, async (t) => {
    const scene = await createScene(service, threads, 'bandwidth_limit_mbps' in service ? 5 * MBIT : MBIT);
    t.teardown(scene.destroy);
    for (const greed of greeds) {
      for (const way of ['down', 'up'] as const) {
        const share = await scene.shareBeside(greed, way);
        t.ok(share > 0.35 && share < 0.65, `${way}, beside ${JSON.stringify(greed)}: ${share.toFixed(2)}`);
      }
    }
  });
}

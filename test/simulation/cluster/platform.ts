/** The platform of one run of a simulated agent, in place of src/agent/platform.ts. */
import Database from 'better-sqlite3';
import { errors } from 'undici';
import { openDatabase } from '../../../events/log/schema.ts';
import type { Platform } from '../../../src/agent/platform.ts';
import { loadSavedGuard } from '../../../src/host/saved-guard.ts';
import type { Host, Run } from './contract.ts';
import { ONE_WAY_MS } from './network.ts';
import { createRelay } from './relay.ts';
import { connect, systemError } from './socket.ts';
import { createTunnel } from './tunnel.ts';

/** Linux doubles the pause between two SYNs. */
const FIRST_SYN_MS = 1_000;
/** Until a silent port counts as closed. */
const PATIENCE_MS = 3_500;
const FREE_BYTES = 50e9;

function dial(
  host: Host,
  run: Run,
  { mark, timeoutMs },
  address: string,
  port: number,
  signal?: AbortSignal,
) {
  const { network, time } = host.world;
  return new Promise((resolve, reject) => {
    const [own, theirs] = [host.wireTo(address, mark), network.dialed(address)];
    if (own === undefined) return reject(systemError('ENETUNREACH'));
    const path = { time, delayMs: ONE_WAY_MS, passes: () => network.passes(own, theirs) };
    const timers = [run.clock.after(timeoutMs, () => fail(new errors.ConnectTimeoutError()))];
    let socket: ReturnType<typeof connect>[0] | undefined;
    function fail(error: Error): void {
      for (const cancel of timers) cancel();
      socket?.destroy(error);
      reject(error);
    }
    function arrive(pauseMs: number) {
      if (!path.passes() || run.isKilled)
        return void timers.push(run.clock.after(pauseMs, () => arrive(2 * pauseMs)));
      const far = host.world.host(theirs.site).run;
      if (far?.port !== port) return fail(systemError('ECONNREFUSED'));
      timers[0]();
      const [near, served] = connect(
        path,
        { owner: run, ...own, port: 40_000 },
        { owner: far, address, port },
      );
      far.accept(served);
      socket = near;
      resolve(near);
    }
    timers.push(run.clock.after(2 * ONE_WAY_MS, () => arrive(FIRST_SYN_MS)));
    signal?.addEventListener('abort', () => fail(signal.reason));
  });
}

/** The tries of a peer's data ports. */
function triesOf(host: Host, run: Run): Platform['createDataPlaneTries'] {
  const { network, time } = host.world;
  function reaches(peer: string, address: string, marks: readonly number[]): boolean {
    const theirs = network.dialed(address);
    const far = theirs && host.world.host(theirs.site);
    const answers = far?.peerId === peer && far.run?.relay?.config() !== undefined && !far.isFrozen;
    return answers && marks.some((mark) => network.passes(host.wireTo(address, mark), theirs));
  }
  return (ports, { marksTo, otherHosts }) => ({
    stop() {},
    probe(peer, { address, mark }, proved) {
      const marks = mark === undefined ? marksTo(address) : [mark];
      run.clock.after(4 * ONE_WAY_MS, () => reaches(peer, address, marks) && proved('tcp'));
    },
    plane: {
      ports,
      try(peer, { host: name, ip = name, tproxy_port: port }) {
        const since = time.now;
        const far = host.world.hosts.find(({ peerId }) => peerId === peer);
        const isOpen = (what: 'udp' | 'carrier') =>
          network.closedFor(what, host.site, far?.site) === undefined;
        return {
          closed() {
            const isReached = [ip, ...otherHosts(peer)].some((one) => reaches(peer, one, marksTo(one)));
            // With links on the API's port, the traffic needs the carriers' port for neither protocol.
            if (isReached && (isOpen('udp') || !isOpen('carrier'))) return [];
            const closed = isReached ? (['udp'] as const) : (['tcp', 'udp'] as const);
            return time.now - since < PATIENCE_MS
              ? undefined
              : closed.map((protocol) => ({ protocol, port }));
          },
          heard: () => isOpen('udp') && host.wires.some(({ address }) => network.dialed(address)),
          end() {},
        };
      },
    },
  });
}

function withDisk(host: Host, db: Database.Database): Database.Database {
  db.pragma('synchronous = OFF');
  const prepare = db.prepare.bind(db);
  db.prepare = (source: string) => {
    const statement = prepare(source);
    const run = statement.run.bind(statement);
    if (/^\s*(insert|update|replace)/i.test(source))
      statement.run = (...given) => {
        if (host.isDiskFull) throw new Database.SqliteError('database or disk is full', 'SQLITE_FULL');
        return run(...given);
      };
    return statement;
  };
  return db;
}

export function platformOf(host: Host, run: Run): Platform {
  const { kernel } = host;
  const freeBytes = () => (host.isDiskFull ? 0 : FREE_BYTES);
  const accepted = new Set<Parameters<Run['accept']>[0]>();
  return {
    clock: run.clock,
    random: host.random,
    hostname: () => host.site,
    requireNetAdmin() {},
    hostFacts: (dataDir) => ({
      platform: 'linux',
      kernelRelease: '6.12.0',
      netAdmin: true,
      dataDir,
      isInContainer: false,
      isDataEphemeral: false,
      freeBytes: freeBytes(),
      tracked: undefined,
    }),
    freeBytes,
    openDatabase: (...given) => withDisk(host, openDatabase(...given)),
    createPastThread: () => undefined,
    measureProcess: () => () => {},
    boundHeapGrowth() {},

    loadAddon: () => ({ raiseFileLimit() {}, close: host.descriptors.close }),
    loadRelayAddon: () => ({ relayAtlas() {} }),
    createKernel: () => kernel,
    loadGuard: ({ configDir }) => loadSavedGuard(kernel.other.nft, configDir),
    async holdGapTable(_, table) {
      if (run.isKilled) throw new Error('the process is gone');
      await kernel.other.nft.replaceTable(table);
      return host.descriptors.open(() => void kernel.other.nft.deleteTable(table.family, table.name));
    },

    openMarked: (...given) => dial(host, run, ...given),
    async listen(app, { host: address, port }) {
      await app.ready();
      run.port = port;
      // After a rewind the same process listens again. Its former server has closed every connection by then.
      for (const socket of accepted) socket.destroy();
      run.accept = (socket) => {
        accepted.add(socket.once('close', () => accepted.delete(socket)));
        run.whenAwake(() => app.server.emit('connection', socket));
      };
      app.server.once('close', () => {
        run.port = undefined;
      });
      return { address, port, family: 'IPv6' };
    },
    watchCertificate: () => () => {},
    pathMtu: () => 1500,

    createTproxyEngine(options, deps) {
      run.keys = deps.keys;
      run.relay = createRelay(host, options, deps);
      return run.relay.engine;
    },
    createTunnelEngine(options, deps) {
      run.tunnel = createTunnel(host, options, deps);
      return run.tunnel.engine;
    },
    createTunnelPort: (_, { engine }) => ({ engine }),
    createDataPlaneTries: triesOf(host, run),
  };
}

import type { buildConnector } from 'undici';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Log } from '../../events/log/contract.ts';
import { clockBetweenWrites } from '../../events/log/write-queue.ts';
import type { Witness } from '../../events/proof/witness.ts';
import type { LicenseDocumentView, Views } from '../../projections/views.ts';
import type { RoutedNetwork, Sighting } from '../commands/contract.ts';
import type { TunnelKeys } from '../engines/iptun/contract.ts';
import type { DataPlane } from '../engines/reach/contract.ts';
import type { Identity } from '../identity/contract.ts';
import { verifyRaw } from '../identity/handshake-keys.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock, Random } from '../vocabulary/clock.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { createIds } from '../vocabulary/ids.ts';
import type { InventoryItem } from '../vocabulary/inventory.ts';
import type { DataPort } from '../vocabulary/net/data-ports.ts';
import { createAdmission } from './admission.ts';
import { allowanceOf } from './allowance.ts';
import type { Gossip, Meetings, OwnReport, Way } from './contract.ts';
import { createHeldConnections, type Dial, type HeldDeps } from './held/connections.ts';
import type { HeldConnections } from './held/contract.ts';
import { inventoryDigest, newItems } from './inventory.ts';
import type { GossipLog, HistoryMark, JoinCommand, MachineDeps, Profile, Report } from './machine/core.ts';
import { cannotChange, once } from './machine/core.ts';
import { createMachine, type Machine } from './machine/machine.ts';
import { REPORT_LIMIT, ROUTES_LIMIT } from './parameters.ts';
import type { Sessions } from './sessions.ts';
import { createHttpTransport, type HttpTransport } from './transport.ts';

export interface GossipOptions {
  /** HEARTBEAT_SECONDS. */
  readonly heartbeatSeconds: number;
  /** Idle pairs may save heartbeats. */
  readonly rests?: boolean;
  /** Limit of one handshake request, ms; 5 s unless a test cannot wait. */
  readonly handshakeTimeoutMs?: number;
  /** Ports of the data planes, named to the operator beside one that is found closed. */
  readonly dataPorts?: readonly DataPort[];
}

export interface GossipDeps {
  readonly clock: Clock;
  /** `bytes` must be fit for secrets: challenges and ephemeral keys are made of it. */
  readonly random: Random;
  readonly identity: Identity;
  readonly log: GossipLog & Pick<Log, 'writes'>;
  /** Caught up with the log before `start`, and folded in the append's own tick. */
  readonly views: Views;
  /** How other peers see and reach this host. */
  readonly profile: () => Profile;
  readonly keepsAddress?: MachineDeps['keepsAddress'];
  /** True when a trust root signed the license. */
  readonly verifyLicense: (license: LicenseDocumentView) => boolean;
  /** Digest of the projections, for `cluster status`. */
  readonly projectionDigest: () => string | null;
  readonly report: Report;
  /** Takes the events of a flapping peer out of those that are about to be appended. */
  readonly damp?: (events: readonly AnyNewEvent[]) => readonly AnyNewEvent[];
  /** Makes and judges checkpoints. */
  readonly witness?: Witness;
  readonly copies?: MachineDeps['copies'];
  /** Tries the ports of the data planes, at a join and while one is closed. */
  readonly dataPlane?: DataPlane;
  /** Kept beside the database (history-mark.ts). */
  readonly mark?: HistoryMark;
  /** Opens this host's own connections. Without it the system's are used, and no connection is held. */
  readonly sockets?: {
    readonly dial: Dial;
    readonly connect: buildConnector.connector;
    readonly judge?: HeldDeps['judge'];
  };
  readonly uplinkHosts?: MachineDeps['uplinkHosts'];
  readonly standbys?: MachineDeps['standbys'];
  readonly routedNetworks?: MachineDeps['routedNetworks'];
  readonly rewind?: MachineDeps['rewind'];
  /** Another way to the peers than HTTP, in tests. */
  readonly transport?: HttpTransport;
}

/** The peer-to-peer side with what only this process's other parts may see. */
export interface GossipService extends Gossip {
  /** Session keys for the TCP engine. */
  readonly keys: Pick<Sessions, 'current' | 'byId' | 'onCurrent' | 'onRetired'>;
  /** Undefined without `sockets`. */
  readonly held: HeldConnections | undefined;
  /** Tunnel keys of the newest session with a peer for an epoch; undefined before a handshake. */
  tunnelKeys(peer: PeerId, epoch: number): TunnelKeys | undefined;
  /** Whether another agent with this peer's key answers at its recorded address. If so, gossip stops for good. */
  findOriginal(limitMs: number): Promise<boolean>;
  /** The addresses at which members have reached this host. */
  sightings(): readonly Sighting[];
  /** For addresses that this host no longer has. */
  forgetSightings(isLost: (host: string) => boolean): void;
  /** Where traffic may go to a peer, the recorded address first. */
  dataEndpoints: Machine['dataEndpoints'];
  apiPort: Machine['apiPort'];
  sourceOf: Machine['sourceOf'];
  /** Reports that a sighting, or the `dialed_at` of a peer, may have changed. Returns the function that unsubscribes. */
  onPathsChanged(listener: () => void): () => void;
  /** Drops all connections, which hang once their source address is gone. */
  reconnect(): void;
  /** Repeats the handshake with every peer, so that each gets this host's current profile. */
  renewSessions(): void;
  /** See `Machine.replaceKeys`. */
  replaceKeys(): void;
  /** Call often while connections wait for the peer: it is then tried once a second. True while it answers. */
  hurry(peer: PeerId): boolean;
  isSilent: Machine['isSilent'];
  isReached: Machine['isReached'];
  /** Call at least once a heartbeat while services have traffic with the peer: it then gets every heartbeat. */
  wake(peer: PeerId): void;
  heardInTunnel: Machine['heardInTunnel'];
  serveMeetings(meetings: Meetings): void;
  /** See `Introductions`. */
  offer: Machine['introductions']['offer'];
  shakeHands: Machine['introductions']['shakeHands'];
  /** Why `config` events must not be appended here now; undefined while they may. */
  holdReason(): string | undefined;
  /** Throws UNAVAILABLE with that reason. To be asked before every write. */
  requireAppendable(): void;
}

/** How long `sync` waits unless told otherwise, ms. */
const SYNC_LIMIT = 10_000;
/** How long a stopping host waits for its peers to take its farewell, ms. */
const LEAVE_LIMIT = 2_000;

/** Runs the gossip machine over HTTP and the system's clock. The machine decides and writes in one tick, so its inputs wait for large writes. */
export function createGossip(options: GossipOptions, deps: GossipDeps): GossipService {
  const { random, identity, views } = deps;
  const { writes } = deps.log;
  const clock = clockBetweenWrites(deps.clock, writes);
  const heartbeat = options.heartbeatSeconds * 1_000;
  const { sockets } = deps;
  const held =
    sockets &&
    createHeldConnections(
      { heartbeat },
      {
        clock: deps.clock,
        views,
        localPeer: identity.peerId,
        dial: sockets.dial,
        judge: sockets.judge,
        machine: () => machine,
        onHeld: (peer) => writes.whenFree(() => machine.ways.held(peer)),
      },
    );
  const transport =
    deps.transport ??
    createHttpTransport(
      sockets && held && { connect: held.connector(sockets.connect), judge: sockets.judge },
    );
  const ids = createIds({ clock, random });
  const pathListeners = new Set<() => void>();
  let isStopped = false;
  let ownReport: OwnReport | undefined;
  let meetings: Meetings | undefined;
  let missedSites: MachineDeps['missedSites'];
  const machine: Machine = createMachine(
    {
      heartbeat,
      rests: options.rests === true,
      ...(options.handshakeTimeoutMs === undefined ? {} : { handshakeTimeout: options.handshakeTimeoutMs }),
      dataPorts: options.dataPorts ?? [],
    },
    {
      // The log closes after the stop, and the machine's flows leave timers behind that would read it.
      clock: { ...clock, after: (ms, run) => clock.after(ms, () => isStopped || run()) },
      random,
      identity,
      verify: verifyRaw,
      log: deps.log,
      views,
      transport: {
        post: (post, done) => transport.post(post, (outcome) => writes.whenFree(() => done(outcome))),
      },
      ...(held && {
        held: {
          generationOf: held.generationOf,
          drop: held.drop,
          park: (peer, endpoint, generation, ended) =>
            held.park(peer, endpoint, generation, (how) => writes.whenFree(() => ended(how))),
        },
      }),
      write: (job) => void writes.run(job),
      profile: deps.profile,
      ...(deps.keepsAddress && { keepsAddress: deps.keepsAddress }),
      verifyLicense: deps.verifyLicense,
      admit: createAdmission({
        views,
        localPeer: identity.peerId,
        ids,
        now: () => clock.now(),
        fraction: () => random.fraction(),
      }),
      projectionDigest: deps.projectionDigest,
      report: deps.report,
      pathsChanged() {
        for (const listener of pathListeners) listener();
      },
      ...(deps.dataPlane === undefined ? {} : { dataPlane: deps.dataPlane }),
      ...(deps.uplinkHosts && { uplinkHosts: deps.uplinkHosts }),
      ...(deps.standbys && { standbys: deps.standbys }),
      ownReport: () => ownReport,
      meetings: () => meetings,
      missedSites: (asker) => missedSites?.(asker),
      ...(deps.routedNetworks && { routedNetworks: deps.routedNetworks }),
      ...(deps.copies && { copies: deps.copies }),
      ...(deps.rewind && { rewind: deps.rewind }),
      ...(deps.witness === undefined ? {} : { witness: deps.witness }),
      ...(deps.damp === undefined ? {} : { damp: deps.damp }),
      ...(deps.mark === undefined ? {} : { mark: deps.mark }),
    },
  );

  /** Runs a flow of the machine, for at most `limitMs`. */
  const within = (limitMs: number, flow: (done: () => void) => void): Promise<void> =>
    new Promise((resolve) => {
      const done = once(() => {
        cancel();
        resolve();
      });
      const cancel = clock.after(limitMs, () => done());
      writes.whenFree(() => flow(() => done()));
    });

  const cloneReason = (): string | undefined => {
    const { original } = machine.clones.report();
    return original && `this host is a clone of the peer at ${original}; see 'arctic doctor'`;
  };
  const holdReason = () => cloneReason() ?? machine.holdReason();
  const refuseFor = (reason: string | undefined): void => {
    if (reason !== undefined) throw cannotChange(reason);
  };

  /** The API listens before gossip starts, and a machine that does not run drops every answer. Undefined once started. */
  let atStart: (() => void)[] | undefined = [];

  const onceStarted = <T>(flow: (done: (result: T | ArcticError) => void) => void): Promise<T> =>
    new Promise((resolve, reject) => {
      refuseFor(cloneReason());
      const begin = () =>
        flow((result) => (result instanceof ArcticError ? reject(result) : resolve(result)));
      if (atStart === undefined) begin();
      else atStart.push(begin);
    });

  const join = (command: JoinCommand) => onceStarted<PeerId>((done) => machine.join(command, done));

  return {
    async start() {
      isStopped = false;
      writes.finishCurrent();
      if (cloneReason() === undefined) machine.start();
      for (const begin of atStart ?? []) begin();
      atStart = undefined;
    },
    async stop() {
      writes.finishCurrent();
      // The engine stops later, and needs its links to drain and to hand over.
      machine.stop({ keepsSessions: true });
      held?.close();
      await transport.close();
      isStopped = true;
    },
    addPeer: (address, name, context, options) => join({ address, name, context, ...options }),
    async previewPeer(address, context, invitation, merge) {
      let items: readonly InventoryItem[] = [];
      const preview = (listed = items): void => {
        items = listed;
      };
      await join({ address, name: undefined, context, invitation, preview, merge });
      return { brings: newItems(views, items), digest: inventoryDigest(items) };
    },
    hint: (peer, address) => onceStarted<string | undefined>((done) => machine.hint(peer, address, done)),
    sync: (timeoutMs = SYNC_LIMIT) => within(timeoutMs, (done) => machine.round(done)),
    witness: (timeoutMs) => within(timeoutMs, machine.witness),
    copy: (peer, timeoutMs) => within(timeoutMs, (done) => machine.copy(peer, done)),
    serveReport(source) {
      ownReport = source;
    },
    announceReport: machine.hostReports.announce,
    async reportsOf(peers, maxAgeMs) {
      await within(REPORT_LIMIT, (done) => machine.hostReports.refresh(peers, maxAgeMs, done));
      return new Map(peers.map((peer) => [peer, machine.hostReports.held(peer)]));
    },
    serveMeetings(given) {
      meetings = given;
    },
    offer: (...given) => writes.whenFree(() => machine.introductions.offer(...given)),
    shakeHands: (...given) => writes.whenFree(() => machine.introductions.shakeHands(...given)),
    serveMissedSites(source) {
      missedSites = source;
    },
    async missedSitesOf(peer, timeoutMs) {
      let sites: readonly string[] | undefined;
      await within(timeoutMs, (done) =>
        machine.askMissedSites(peer, (answer) => {
          sites = answer;
          done();
        }),
      );
      return sites;
    },
    async routedNetworksOf(peer) {
      if (peer === identity.peerId) return deps.routedNetworks?.();
      let networks: readonly RoutedNetwork[] | undefined;
      await within(ROUTES_LIMIT, (done) =>
        machine.askRoutes(peer, (answer) => {
          networks = answer;
          done();
        }),
      );
      return networks;
    },
    renewSessions: machine.renewSessions,
    replaceKeys: machine.replaceKeys,
    sightings: machine.sightings,
    forgetSightings: machine.forgetSightings,
    dataEndpoints: machine.dataEndpoints,
    apiPort: machine.apiPort,
    sourceOf: machine.sourceOf,
    onPathsChanged(listener) {
      pathListeners.add(listener);
      return () => pathListeners.delete(listener);
    },
    hurry: machine.hurry,
    isSilent: machine.isSilent,
    isReached: machine.isReached,
    wake: machine.wake,
    heardInTunnel: machine.heardInTunnel,
    async findOriginal(limitMs) {
      await within(limitMs, machine.clones.findOriginal);
      if (cloneReason() === undefined) return false;
      // Without a farewell, which members would take for the original's.
      writes.finishCurrent();
      machine.stop();
      return true;
    },
    clones: machine.clones.report,
    reconnect: () => transport.reconnect(),
    joiningThrough: machine.joiningThrough,
    resume: machine.resume,
    rewind: machine.rewind,
    planRewind: machine.planRewind,
    ownFork: machine.ownFork,
    locksOut: machine.locksOut,
    observed: (peer) => machine.observed(peer),
    held,
    findWay: (peer) => new Promise<Way>((resolve) => writes.whenFree(() => machine.findWay(peer, resolve))),
    allowance: (path, head) => allowanceOf(machine.sessions, path, head),
    handle: (request) => writes.run(machine.handling(request)),
    // After what was just appended has left: a peer that takes its leave says so in its last push.
    leave: () => within(LEAVE_LIMIT, (done) => clock.after(0, () => machine.farewell(done))),
    keys: machine.sessions,
    tunnelKeys: (peer, epoch) => machine.sessions.tunnel(peer, epoch),
    holdReason,
    requireAppendable: () => refuseFor(holdReason()),
  };
}

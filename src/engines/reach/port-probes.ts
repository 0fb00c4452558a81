/** Tries the ways of the data planes to a peer for gossip: the carrier's over TCP and KCP, and the tunnel's. */

import type { Resolver } from '../../kernel/contract.ts';
import { SystemCallError } from '../../native/addon.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Clock, Random } from '../../vocabulary/clock.ts';
import type { DataPort } from '../../vocabulary/net/data-ports.ts';
import type { CarrierSession } from '../tproxy/contract.ts';
import { type ReachDependencies, type Target, tryCarrier } from './carrier.ts';
import { NONCE_LENGTH } from './carrier-handshake.ts';
import type { DataPlane } from './contract.ts';
import { speakWith } from './datagrams.ts';
import { encodeKcpHello, provesKcpWelcome } from './kcp.ts';
import { portTest, type TunnelPort } from './tunnel-port.ts';

/** Until a port that does not answer counts as closed, ms: a SYN that got lost is sent again after one and three seconds. */
const PATIENCE = 3_500;
/** Pause between two datagrams, ms: one that gets lost proves nothing. After PATIENCE, each pause doubles the time so far. */
const AGAIN = 200;
/** Probes share a HELLO for so long, ms. A peer keeps only four unconfirmed ones of a session, and the relay needs one. */
const SAME_HELLO = 5_000;

/** The API's port is tried this much later than the carriers' port, ms. It counts only if that one has not answered. */
const API_AFTER = 1_500;

type Way = Target & { readonly mark: number };
type Tried = (over: DataPort['protocol'], reached: boolean) => void;

export interface DataPlaneTriesDependencies extends Omit<ReachDependencies, 'mark'> {
  /** One SO_MARK for each uplink to try; at least one. */
  readonly marksTo: (address: string) => readonly number[];
  /** The IP addresses of the peer's active uplinks. A port is open if it answers at any of them. */
  readonly otherHosts: (peer: PeerId) => readonly string[];
  /** Undefined for a peer that takes no links there. */
  readonly apiPort: (peer: PeerId, host: string) => number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly keys: { current(peer: PeerId): CarrierSession | undefined };
  readonly port: TunnelPort;
  readonly resolver: Pick<Resolver, 'lookup'>;
}

export function createDataPlaneTries(ports: DataPlane['ports'], deps: DataPlaneTriesDependencies) {
  const { clock, random, addon } = deps;
  const probes = new Set<() => void>();
  const hellos = new Map<string, Buffer>();

  /** Sends until told to stop. */
  const repeat = (
    { mark, ...target }: Way,
    bytes: Uint8Array,
    heard: (bytes: Buffer) => void,
  ): (() => void) => {
    const socket = speakWith(addon, target, mark, heard);
    let cancel = (): void => {};
    let waited = 0;
    const send = (): void => {
      socket.send(bytes);
      const pause = waited < PATIENCE ? AGAIN : waited;
      waited += pause;
      cancel = clock.after(pause, send);
    };
    send();
    return () => {
      cancel();
      socket.close();
    };
  };

  const helloUnder = (session: CarrierSession): Buffer => {
    const known = hellos.get(session.sessionId);
    if (known !== undefined) return known;
    const name = Buffer.from(random.bytes(4)).readUInt32BE(0);
    const hello = encodeKcpHello(session, name, random.bytes(NONCE_LENGTH));
    hellos.set(session.sessionId, hello);
    clock.after(SAME_HELLO, () => hellos.delete(session.sessionId));
    return hello;
  };

  /** Skips a way that has no route. */
  const onEachWay = (
    addresses: readonly string[],
    port: number,
    run: (way: Way) => void,
    only?: number,
  ): void => {
    for (const address of new Set(addresses))
      for (const mark of only === undefined ? deps.marksTo(address) : [only])
        try {
          run({ address, port, mark });
        } catch (error) {
          if (!(error instanceof SystemCallError)) throw error;
        }
  };

  /** Tries the carriers' port over TCP and KCP, and adds to `stops` what ends that. Throws if there is no way there. */
  const tryCarriers = (peer: PeerId, target: Way, stops: (() => void)[], done: Tried): void => {
    const session = deps.keys.current(peer);
    if (session === undefined) return;
    stops.push(
      tryCarrier(target, session, { ...deps, mark: target.mark }, (reached) => done('tcp', reached)),
    );
    const hello = helloUnder(session);
    const stop = repeat(target, hello, (bytes) => {
      if (!provesKcpWelcome(bytes, hello, session)) return;
      stop();
      done('udp', true);
    });
    stops.push(stop);
  };

  /** Tries a link at the API's port, as the relay does when the carriers' port stays silent. */
  const tryApi = (peer: PeerId, way: Way, stops: (() => void)[], proved: () => void): void => {
    const session = deps.keys.current(peer);
    if (session === undefined) return;
    stops.push(tryCarrier(way, session, { ...deps, mark: way.mark }, (reached) => reached && proved()));
  };

  /** Ends by itself. An earlier end would be a failed handshake to the peer. */
  const probe = (
    peer: PeerId,
    target: Target & { readonly mark?: number; readonly host?: string },
    proved: (over: DataPort['protocol']) => void,
  ): void => {
    const end = (): void => {
      probes.delete(end);
      for (const stop of stops) stop();
    };
    const stops = [clock.after(PATIENCE, end)];
    probes.add(end);
    const onWays = (port: number | undefined, run: (way: Way) => void): void => {
      if (port !== undefined) onEachWay([target.address], port, run, target.mark);
    };
    onWays(target.port, (way) => tryCarriers(peer, way, stops, (over, reached) => reached && proved(over)));
    onWays(deps.apiPort(peer, target.host ?? target.address), (way) =>
      tryApi(peer, way, stops, () => proved('tcp')),
    );
  };

  const plane: DataPlane = {
    ports,
    try(peer, { host, ip, tproxy_port, tunnel_port }, token) {
      const overTcp: DataPort = { protocol: 'tcp', port: tproxy_port };
      const overKcp: DataPort = { protocol: 'udp', port: tproxy_port };
      const listening = deps.port.listen(token);
      const stops: (() => void)[] = [];
      const tried = new Map<DataPort, boolean>();
      let ended = false;
      let api: 'trying' | 'reached' | undefined;

      const start = async (): Promise<void> => {
        const [address] = await deps.resolver.lookup(ip ?? host);
        if (ended || address === undefined || deps.keys.current(peer) === undefined) return;
        const addresses = [address, ...deps.otherHosts(peer)];
        let unrefused = 0;
        onEachWay(addresses, tproxy_port, (way) => {
          unrefused += 1;
          tryCarriers(peer, way, stops, (over, reached) => {
            if (!reached) unrefused -= 1;
            if (reached || unrefused === 0) tried.set(over === 'tcp' ? overTcp : overKcp, reached);
          });
        });
        const apiPort = deps.apiPort(peer, host);
        if (apiPort !== undefined) {
          api = 'trying';
          const tryApis = (): void => {
            if (tried.get(overTcp) === true) return;
            onEachWay(addresses, apiPort, (way) =>
              tryApi(peer, way, stops, () => {
                api = 'reached';
              }),
            );
          };
          stops.push(clock.after(API_AFTER, tryApis));
        }
        onEachWay(addresses, tunnel_port, (way) => stops.push(repeat(way, portTest(token), () => {})));
      };
      // Without an address, or without a way there, nothing is heard, and time says so.
      start().catch(() => {});
      stops.push(
        clock.after(PATIENCE, () => {
          if (api === 'trying') api = undefined;
          for (const port of [overTcp, overKcp]) if (!tried.has(port)) tried.set(port, false);
        }),
      );

      return {
        closed() {
          // With links on the API's port, the traffic needs the carriers' port for neither protocol.
          if (api !== undefined && tried.get(overTcp) !== true) return api === 'reached' ? [] : undefined;
          return tried.size < 2 ? undefined : [overTcp, overKcp].filter((port) => tried.get(port) === false);
        },
        heard: listening.heard,
        end() {
          if (ended) return;
          ended = true;
          listening.end();
          for (const stop of stops) stop();
        },
      };
    },
  };
  const stop = (): void => {
    for (const end of probes) end();
  };
  return { plane, probe, stop };
}

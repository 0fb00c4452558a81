/**
 * A branch as its hub sees it: the real gossip, relay and tunnel, in a namespace of their own. It lacks the parts of an agent that
 * cost most: a log on disk, projections, reconcilers and the API. So it has no local events, and the hub has none to copy or witness.
 */
import { X509Certificate } from 'node:crypto';
import { createServer } from 'node:https';
import type { Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { createSigner } from '../../../../events/proof/ed25519.ts';
import { peerIdOf } from '../../../../events/proof/peer-id.ts';
import type { Views } from '../../../../projections/views.ts';
import { watchBusyPeers } from '../../../../src/agent/busy-peers.ts';
import { watchWaitingFlows } from '../../../../src/agent/waiting-flows.ts';
import { sharePort } from '../../../../src/api/http/shared-port.ts';
import { tlsOptionsOf } from '../../../../src/api/http/tls-options.ts';
import { EMPTY_REPORT, type Report } from '../../../../src/api/state/own-report.ts';
import { createTunnelEngine } from '../../../../src/engines/iptun/engine.ts';
import { createTproxyEngine } from '../../../../src/engines/tproxy/engine.ts';
import { createGossip, type GossipDeps } from '../../../../src/gossip/gossip.ts';
import { selfSign } from '../../../../src/identity/self-signed.ts';
import { createMarkedConnector, dialMarked } from '../../../../src/kernel/marked-connector.ts';
import { openRtnetlink } from '../../../../src/kernel/rt/rtnetlink.ts';
import { loadAddon } from '../../../../src/native/addon.ts';
import { loadRelayAddon } from '../../../../src/native/relay/addon.ts';
import { MARK } from '../../../../src/rules/state.ts';
import { readVersion } from '../../../../src/version.ts';
import { systemClock as clock, systemRandom as random } from '../../../../src/vocabulary/clock.ts';
import { splitAddress } from '../../../../src/vocabulary/net/address.ts';
import { routesOf } from '../../../../test/unit/projections/route-tables.ts';
import { DEVICE, PORTS, SERVICE_MARK, type Shop } from './contract.ts';
import { entranceTo, inside } from './network.ts';

/** The parts that all stand-ins of a process share. */
export interface Shared {
  readonly log: Omit<GossipDeps['log'], 'origin' | 'append' | 'meta'>;
  readonly views: Views;
  readonly digest: () => string;
  readonly hubNetwork: string;
}

const [plainAddon, plainRelay, version] = [loadAddon(), loadRelayAddon(), readVersion()];
const MAIN_TABLE = 254;
const ignore = (): void => {};

function needed<Value>(value: Value | undefined, what: string): Value {
  if (value === undefined) throw new Error(`a stand-in lacks ${what}`);
  return value;
}

export async function startStandIn(shop: Shop, { log, views, digest, hubNetwork }: Shared): Promise<void> {
  const enter = entranceTo(shop.namespace);
  const [addon, relay] = [inside(enter, plainAddon), inside(enter, plainRelay)];
  const signer = createSigner(Buffer.from(shop.seed, 'hex'));
  const peerId = peerIdOf(signer.publicKey);
  const { name, address, endpoints, client_networks = [] } = needed(views.peers.get(peerId), peerId);
  const [up, down] = (['source_peer_id', 'target_peer_id'] as const).map((end) =>
    needed(
      views.services.list().find((one) => one[end] === peerId),
      `a connection of ${name}`,
    ),
  ) as [ReturnType<Views['services']['list']>[number], ReturnType<Views['services']['list']>[number]];
  const hub = up.target_peer_id;
  const { host } = splitAddress(needed(views.peers.get(hub), 'the hub').address);

  const warn = (fields: object, text: string): void => console.warn(name, text, JSON.stringify(fields));
  const logger = { debug: ignore, info: ignore, warn, error: warn };
  const tls = selfSign([name], clock.now());
  const certificate = new X509Certificate(tls.cert).fingerprint256;
  const resolver = { lookup: async (ip: string) => [ip], prefer: ignore };
  const sockets = { addon, mark: MARK.own, timeoutMs: 5_000, resolver };
  const meta = new Map<string, string>();
  const gossip = createGossip(
    { heartbeatSeconds: 5, rests: true },
    {
      clock,
      random,
      identity: { peerId, publicKey: signer.publicKey, sign: (message) => signer.sign(message) },
      log: Object.setPrototypeOf({ origin: peerId, append: () => [], meta }, log),
      views,
      profile: () => ({ name, address, endpoints, version, certificate }),
      verifyLicense: () => true,
      projectionDigest: digest,
      report: (level, text, fields = {}) => logger[level](fields, text),
      sockets: { connect: createMarkedConnector(sockets), dial: (target) => dialMarked(sockets, target) },
    },
  );

  const atlas = relay.relayAtlas();
  const engine = createTproxyEngine(
    { carrierPort: PORTS.carrier, sockets: { ownMark: MARK.own } },
    { addon, relay, atlas, keys: gossip.keys, ownServices: async () => undefined, clock, logger },
  );
  const keys = { ...gossip.keys, tunnelKeys: (_: string, epoch: number) => gossip.tunnelKeys(hub, epoch) };
  const rt = openRtnetlink(addon, undefined);
  const tunnel = createTunnelEngine(
    { port: PORTS.tunnel, ownMark: MARK.own },
    { addon, atlas, rt, keys, clock, logger },
  );
  const [sent, served] = [routesOf(up.id, [hubNetwork]), routesOf(down.id, client_networks)];
  const service = { peerId: hub, transport: 'auto', fullyTransparent: true, limitBitsPerSecond: 0 } as const;
  engine.configure({
    entries: [{ ...service, serviceId: up.id, name: 'up', mark: SERVICE_MARK }],
    exits: [{ ...service, serviceId: down.id, name: 'down', mark: SERVICE_MARK + 1, allowed: served }],
    peers: [{ peerId: hub, host, port: PORTS.carrier }],
  });
  await engine.start();
  await tunnel.start();
  const policy = { entries: { fallback: null, classes: sent }, exits: { fallback: null, classes: served } };
  const endpoint = { host, port: PORTS.tunnel };
  await tunnel.configure({ peers: [{ peerId: hub, device: DEVICE, endpoint, policy, limits: [] }] });
  tunnel.review(new Set([hub]));
  const { index: oif } = needed(tunnel.devices().get(hub), 'a tunnel');
  await rt.addRoute({ family: 'ipv4', table: MAIN_TABLE, type: 'unicast', destination: hubNetwork, oif });

  const transport = () => engine.carriage(up.id)?.transport ?? 'tcp';
  gossip.serveReport({
    announced: () => ({ status: transport(), rates: [] }),
    textFor() {
      const exits = { tcp: hub, tunnel: hub, fallback: null };
      const services = [{ id: up.id, faults: [], exits, waits_for: null, transport: transport() }];
      return JSON.stringify({ ...EMPTY_REPORT, services } satisfies Report);
    },
  });
  const server = createServer(
    { ...tlsOptionsOf(tls), keepAliveTimeout: 75_000 },
    async (request, response) => {
      const { method = '', url: path = '', socket } = request;
      const body = await buffer(request).catch(() => Buffer.alloc(0));
      const headers = request.headers as Record<string, string>;
      const remoteAddress = socket.remoteAddress?.replace('::ffff:', '') ?? '';
      const answer = await gossip.handle({ method, path, headers, body, remoteAddress });
      response.writeHead(answer.status, answer.headers).end(answer.body);
    },
  );
  sharePort(server, clock, 15_000);
  server.on('connect', (request, socket: Socket, head) => gossip.held?.onConnect(request, socket, head));
  gossip.held?.serveWith((socket) => server.emit('connection', socket));
  enter();
  server.listen(PORTS.api);

  await gossip.start();
  watchBusyPeers({ clock, engine, tunnel, gossip }).start();
  watchWaitingFlows({ clock, engine, gossip, location: { hurry: ignore } }).start();
}

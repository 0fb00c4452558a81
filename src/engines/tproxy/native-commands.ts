/** Commands to the native relay. `src/native/relay/read_command.h` reads their fields by name, and throws if one is malformed. */

import { addressBytes } from '../../native/sockaddr.ts';
import { CLASS_NUMBER, type EngineRoute, type EngineRoutes } from '../contract.ts';
import type { TproxyExit, TproxyPeer, TproxyService } from './contract.ts';
import type { relayAccess } from './native-access.ts';
import type { RelayLimits } from './relay-options.ts';

type Service = ReturnType<typeof relayService>;
type Rules = ReturnType<typeof relayRules>;

/** `src/native/relay/config/commands.h` says what each does. The relay owns an `fd` from then on. */
interface Commands {
  limits: RelayLimits & { ownMark: number; aegis: boolean };
  configure: { entries: Service[]; exits: Service[]; peers: ReturnType<typeof relayPeer>[] };
  setRules: { services: ReturnType<typeof changedRules>; settling: boolean };
  setAccess: ReturnType<typeof relayAccess>;
  setSession: {
    id: Buffer;
    key: Uint8Array;
    peerId: string;
    initiator: boolean;
    current: boolean;
  };
  noSession: { id: Buffer };
  retire: { id: Buffer; peerId: string; removed: boolean };
  listen: { fd: number; captured: boolean; port: number };
  listenDatagrams: { port: number };
  listenSyns: { fd: number; queue: number };
  ownVerdict: { question: string; errno: number; onward: number };
  setPath: { peerId: string; number: number; short: boolean };
  sampleFlows: { token: number; serviceId: string };
  resetFlows: { serviceId: string; chosen: Rules; sparedMs: number; allowed: Rules };
  dialTunnel: { peerId: string; number: number };
  resetAll: unknown;
  stopAccepting: unknown;
}

export type RelayCommand = { [Kind in keyof Commands]: { kind: Kind } & Commands[Kind] }[keyof Commands];

function relayNetwork(cidr: string) {
  const [address = '', length] = cidr.split('/');
  return { address: addressBytes(address), length: Number(length) };
}

const ANY_SOURCE = ['0.0.0.0/0', '::/0'];
const packedSources = new WeakMap<readonly string[], Buffer>();

/** A standby hub has a service to each branch with the networks of all sites. One list gives one Buffer, which the relay reads once. */
function packSources(networks: readonly string[]): Buffer {
  const record = ({ address, length }: ReturnType<typeof relayNetwork>) =>
    Buffer.concat([Buffer.of(address.length, length), address], 18);
  const bytes = packedSources.get(networks) ?? Buffer.concat(networks.map(relayNetwork).map(record));
  packedSources.set(networks, bytes);
  return bytes;
}

/** `chosen` is what `auto` means now. */
export function relayService(service: TproxyService, chosen?: 'tcp' | 'kcp', avoidsUdp = false) {
  const { serviceId, peerId, mark, fullyTransparent, standbyPeerIds = [], transport } = service;
  const probed = transport === 'auto';
  const kcp = (probed ? chosen : transport) === 'kcp';
  const limitBitsPerSecond = Math.round(service.limitBitsPerSecond);
  const sources = packSources(service.keptSources ?? ANY_SOURCE);
  const masquerades = (service.masquerades ?? []).map(({ cidr, address }) => ({
    clients: relayNetwork(cidr),
    address: addressBytes(address),
  }));
  const ends = { serviceId, peerId, standbyPeerIds, mark, fullyTransparent, sources, masquerades };
  const treatment = {
    countsFor: service.countsFor ?? '',
    trafficClass: CLASS_NUMBER[service.trafficClass ?? 'normal'],
    avoidsStandby: service.avoidsStandby === true,
    hasTunnel: service.spills === true,
    filtered: service.filtered === true,
    inspected: service.inspected === true,
  };
  return { ...ends, ...treatment, limitBitsPerSecond, kcp, probed, avoidsUdp: probed && !kcp && avoidsUdp };
}

/** Throws RangeError unless `host` is an address. */
export const relayPeer = ({ peerId, host, port, apiPort = 0, paths = [] }: TproxyPeer) => ({
  peerId,
  address: addressBytes(host),
  port,
  apiPort,
  paths: paths.map(({ ip, sharers = 1, ...path }) => ({
    ...path,
    sharers,
    address: ip ? addressBytes(ip) : Buffer.alloc(0),
  })),
});

/** In place of a prefix length (`RuleClass::kAny`). */
const ANY = 0xff;
/** In latin1, because a small Buffer would keep its whole pool alive. */
const packed = new WeakMap<readonly EngineRoute[], string>();

function keysOf(block: readonly EngineRoute[]): string {
  let keys = packed.get(block);
  if (keys === undefined) {
    keys = Buffer.from(block.map(({ addresses }) => addresses).join(''), 'hex').toString('latin1');
    packed.set(block, keys);
  }
  return keys;
}

const choicesOf = (block: readonly EngineRoute[]): string =>
  block.map((route) => route.engine_choice).join('');

const NO_KEYS = Buffer.alloc(0);
const packKeys = (blocks: EngineRoutes[number]['blocks']) =>
  Buffer.from(blocks.map(keysOf).join(''), 'latin1');

const lists = new WeakMap<EngineRoutes[number]['blocks'], Buffer>();

/** The relay keeps one copy of a Buffer that a command names several times. */
function sharedKeys(blocks: EngineRoutes[number]['blocks']): Buffer {
  const keys = lists.get(blocks) ?? packKeys(blocks);
  lists.set(blocks, keys);
  return keys;
}

export const relayRules = (routes: EngineRoutes) =>
  routes.map(({ family, source_length, dest_length, narrowed, blocks, shared }) => ({
    width: family === 'ipv4' ? 4 : 16,
    source: source_length ?? ANY,
    destination: dest_length ?? ANY,
    keys: shared ? Buffer.from(shared.except.join(''), 'hex') : packKeys(blocks),
    list: shared ? sharedKeys(blocks) : NO_KEYS,
    choices: narrowed ? Buffer.from(blocks.map(choicesOf).join(''), 'hex') : NO_KEYS,
  }));

export type RulesOfExit = Pick<TproxyExit, 'serviceId' | 'allowed'>;

/** The rules of the exits whose routes are not those of `before`. An exit that is gone gets none. */
export function changedRules(before: readonly RulesOfExit[], exits: readonly RulesOfExit[]) {
  const changed = new Map(
    exits.filter((exit, at) => exit !== before[at]).map(({ serviceId, allowed }) => [serviceId, allowed]),
  );
  for (const { serviceId, allowed } of before.filter((exit, at) => exit !== exits[at])) {
    if (changed.get(serviceId) === allowed) changed.delete(serviceId);
    else if (!changed.has(serviceId)) changed.set(serviceId, []);
  }
  return [...changed].map(([serviceId, allowed]) => ({ serviceId, rules: relayRules(allowed) }));
}

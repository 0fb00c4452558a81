/** Commands to the native relay as bytes; `src/native/relay/config/commands.cc` decodes them. Integers are big-endian. */

import { addressBytes } from '../../native/sockaddr.ts';
import type { EngineRoute, EngineRoutes } from '../contract.ts';
import type { CarrierSession, FlowsToReset, TproxyExit, TproxyPeer, TproxyService } from './contract.ts';
import type { PathKind } from './path-kind.ts';

const COMMAND = {
  limits: 1,
  configure: 2,
  setSession: 3,
  noSession: 4,
  retire: 5,
  listen: 6,
  stopAccepting: 7,
  resetAll: 8,
  listenDatagrams: 9,
  sampleFlows: 10,
  setPath: 11,
  listenSyns: 12,
  ownVerdict: 13,
  setRules: 14,
  resetFlows: 15,
} as const;

/** In the order of `struct Limits`. Milliseconds and bytes. */
export interface NativeLimits {
  readonly warm: number;
  readonly mostLinks: number;
  readonly waitTimeout: number;
  readonly idleTimeout: number;
  readonly pingEvery: number;
  readonly handshakeTimeout: number;
  readonly rekeyFrames: number;
  readonly rekeyAfter: number;
  readonly mostFlows: number;
  readonly silenceTimeout: number;
  readonly ownMark: number;
  readonly userTimeout: number;
  readonly mostServiceFlows: number;
  readonly mostPeerFlows: number;
  readonly flowIdleTimeout: number;
  /** 1: AEGIS-128L on links whose other end has it too. */
  readonly aegis: number;
  readonly unread: number;
  readonly mostHandshakes: number;
  readonly mostSourceHandshakes: number;
  readonly keepalive: number;
  readonly resumeTimeout: number;
  readonly resumeBudget: number;
}

class Writer {
  /** A number is one byte, and a string is latin1. */
  readonly #parts: (Buffer | string | number)[] = [];
  #length = 0;

  #add(part: Buffer | string | number): this {
    this.#parts.push(part);
    this.#length += typeof part === 'number' ? 1 : part.length;
    return this;
  }

  u8(value: number): this {
    if (!(value >= 0 && value < 256)) throw new RangeError('a number is out of range for the native relay');
    return this.#add(value);
  }

  u16(value: number): this {
    return this.u8(Math.floor(value / 0x100)).u8(value & 0xff);
  }

  u32(value: number): this {
    return this.u16(Math.floor(value / 0x1_0000)).u16(value & 0xffff);
  }

  u64(value: number): this {
    const whole = Math.round(value);
    return this.u32(Math.floor(whole / 2 ** 32)).u32(whole % 2 ** 32);
  }

  flag(value: boolean): this {
    return this.u8(value ? 1 : 0);
  }

  /** At most 255 bytes; longer is a RangeError of `u8`. */
  text(value: string): this {
    const bytes = Buffer.from(value, 'utf8');
    if (bytes.length > 255) throw new RangeError(`too long for the native relay: ${value}`);
    return this.u8(bytes.length).raw(bytes);
  }

  raw(bytes: Buffer): this {
    return this.#add(bytes);
  }

  latin1(bytes: string): this {
    return this.#add(bytes);
  }

  address(text: string): this {
    const bytes = addressBytes(text);
    return this.u8(bytes.length).raw(bytes);
  }

  done(): Buffer {
    const out = Buffer.allocUnsafe(this.#length);
    let at = 0;
    for (const part of this.#parts) {
      if (typeof part === 'number') out[at++] = part;
      else at += typeof part === 'string' ? out.write(part, at, 'latin1') : part.copy(out, at);
    }
    return out;
  }
}

export function encodeLimits(limits: NativeLimits): Buffer {
  const out = new Writer().u8(COMMAND.limits);
  for (const value of [
    limits.warm,
    limits.mostLinks,
    limits.waitTimeout,
    limits.idleTimeout,
    limits.pingEvery,
    limits.handshakeTimeout,
    limits.rekeyFrames,
    limits.rekeyAfter,
    limits.mostFlows,
    limits.silenceTimeout,
    limits.ownMark,
    limits.userTimeout,
    limits.mostServiceFlows,
    limits.mostPeerFlows,
    limits.flowIdleTimeout,
    limits.aegis,
    limits.unread,
    limits.keepalive,
    limits.resumeTimeout,
    Math.floor(limits.resumeBudget / 1024),
    limits.mostHandshakes,
    limits.mostSourceHandshakes,
  ]) {
    out.u32(value);
  }
  return out.done();
}

/** Bit 0: over KCP; bit 1: the path is measured in any case, because the choice depends on it; bit 2: UDP may be throttled. */
function transportByte({ transport, chosen, avoidsUdp }: ChosenService): number {
  if (transport === 'auto') return chosen === 'kcp' ? 3 : avoidsUdp ? 6 : 2;
  return transport === 'kcp' ? 1 : 0;
}

/** `chosen`: what `auto` means now. */
export type ChosenService = TproxyService & { readonly chosen?: 'tcp' | 'kcp'; readonly avoidsUdp?: boolean };

/** `peers` have addresses, not names. Throws RangeError for a malformed address. */
export function encodeConfigure(config: {
  readonly entries: readonly ChosenService[];
  readonly exits: readonly TproxyService[];
  readonly peers: readonly TproxyPeer[];
}): Buffer {
  const out = new Writer().u8(COMMAND.configure);
  const services = (all: readonly ChosenService[]): void => {
    out.u32(all.length);
    for (const service of all) {
      out.text(service.serviceId).text(service.peerId).u32(service.mark).flag(service.fullyTransparent);
      out.u8(transportByte(service)).u64(service.limitBitsPerSecond);
      out.u8(service.standbyPeerIds?.length ?? 0);
      for (const peerId of service.standbyPeerIds ?? []) out.text(peerId);
    }
  };
  services(config.entries);
  services(config.exits);
  out.u32(config.peers.length);
  for (const peer of config.peers) out.text(peer.peerId).address(peer.host).u16(peer.port);
  return out.done();
}

/** In place of a prefix length (`RuleClass::kAny`). */
const ANY = 0xff;
/** `RuleClass::kNarrowed` */
const NARROWED = 0x80;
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

function writeRules(out: Writer, routes: EngineRoutes): Writer {
  out.u32(routes.length);
  for (const one of routes) {
    out
      .u8((one.family === 'ipv4' ? 4 : 16) + (one.narrowed ? NARROWED : 0))
      .u8(one.source_length ?? ANY)
      .u8(one.dest_length ?? ANY)
      .u32(one.size);
    for (const block of one.blocks) out.latin1(keysOf(block));
    if (one.narrowed)
      for (const block of one.blocks)
        out.raw(Buffer.from(block.map((route) => route.engine_choice).join(''), 'hex'));
  }
  return out;
}

export type RulesOfExit = Pick<TproxyExit, 'serviceId' | 'allowed'>;

/** Sets the rules of the exits whose routes are not those of `before`. An exit that is gone gets none. */
export function encodeSetRules(before: readonly RulesOfExit[], exits: readonly RulesOfExit[]): Buffer {
  const changed = new Map(
    exits.filter((exit, at) => exit !== before[at]).map(({ serviceId, allowed }) => [serviceId, allowed]),
  );
  for (const { serviceId, allowed } of before.filter((exit, at) => exit !== exits[at])) {
    if (changed.get(serviceId) === allowed) changed.delete(serviceId);
    else if (!changed.has(serviceId)) changed.set(serviceId, []);
  }
  const out = new Writer().u8(COMMAND.setRules).u32(changed.size);
  for (const [serviceId, allowed] of changed) writeRules(out.text(serviceId), allowed);
  return out.done();
}

export function encodeResetFlows({ serviceId, chosen, sparedMs, allowed }: FlowsToReset): Buffer {
  const out = writeRules(new Writer().u8(COMMAND.resetFlows).text(serviceId), chosen);
  return writeRules(out.u32(Math.min(Math.floor(sparedMs), 0xffff_ffff)), allowed).done();
}

/** The bytes hold the key: overwrite them once they are handed over. */
export function encodeSetSession(session: CarrierSession, current: boolean): Buffer {
  const key = Buffer.from(session.key);
  const bytes = new Writer()
    .u8(COMMAND.setSession)
    .raw(Buffer.from(session.sessionId, 'hex'))
    .raw(key)
    .text(session.peerId)
    .flag(session.initiator)
    .flag(current)
    .flag(session.resumes === true)
    .done();
  key.fill(0);
  return bytes;
}

export const encodeNoSession = (sessionId: string): Buffer =>
  new Writer().u8(COMMAND.noSession).raw(Buffer.from(sessionId, 'hex')).done();

export const encodeRetire = (sessionId: string, peerId: string, removed: boolean): Buffer =>
  new Writer().u8(COMMAND.retire).raw(Buffer.from(sessionId, 'hex')).text(peerId).flag(removed).done();

/** The relay owns `fd` from then on. */
export const encodeListen = (fd: number, captured: boolean, port: number): Buffer =>
  new Writer().u8(COMMAND.listen).u32(fd).flag(captured).u16(port).done();

/** The relay opens its UDP sockets itself. */
export const encodeListenDatagrams = (port: number): Buffer =>
  new Writer().u8(COMMAND.listenDatagrams).u16(port).done();

/** The relay owns `fd` from then on. */
export const encodeListenSyns = (fd: number, queue: number): Buffer =>
  new Writer().u8(COMMAND.listenSyns).u32(fd).u16(queue).done();

/** `onward`: the mark of the service that carries the flow on. */
export const encodeOwnVerdict = (question: string, errno: number, onward = 0): Buffer =>
  new Writer().u8(COMMAND.ownVerdict).text(question).u16(errno).u32(onward).done();

export const encodeSampleFlows = (token: number, serviceId: string): Buffer =>
  new Writer().u8(COMMAND.sampleFlows).u32(token).text(serviceId).done();

export const encodeSetPath = (peerId: string, kind: PathKind): Buffer =>
  new Writer()
    .u8(COMMAND.setPath)
    .text(peerId)
    .u8(kind === 'short' ? 1 : 2)
    .done();

export const encodeStopAccepting = (): Buffer => new Writer().u8(COMMAND.stopAccepting).done();
export const encodeResetAll = (): Buffer => new Writer().u8(COMMAND.resetAll).done();

/** Encodes what the native threads work by; the layouts are native/tunnel/table.h and native/tunnel/policy.h. */

import { addressBytes } from '../../native/sockaddr.ts';
import type { Work } from '../../scheduling/slices.ts';
import { CLASS_NUMBER, type Treatment } from '../contract.ts';
import type { TunnelPolicy } from './contract.ts';
import type { HeldDevice } from './device.ts';

export const AES_256_GCM = 1;
export const CHACHA20_POLY1305 = 2;
export const AEGIS_128L = 3;
const NO_SERVICE = 0xffff_ffff;
const ANY_ADDRESS = 0xff;

export interface SnapshotSendKey {
  readonly id: number;
  readonly index: number;
  readonly aead: number;
  readonly key: Uint8Array;
  /** For a peer that says it opens AEGIS-128L; the first 16 bytes count. */
  readonly aegis: Uint8Array;
}

export interface SnapshotReceiveKey {
  readonly id: number;
  readonly index: number;
  readonly aes: Uint8Array;
  readonly chacha: Uint8Array;
  readonly aegis: Uint8Array;
}

/** A new token makes the threads forget where they last heard the peer. Without an address they wait for it. */
export interface SnapshotEndpoint {
  readonly to: { readonly address: string; readonly port: number } | undefined;
  readonly token: number;
}

export interface SnapshotPaths {
  /** Of path 0. */
  readonly endpoint: SnapshotEndpoint;
  readonly calls: number;
  readonly further: readonly {
    readonly number: number;
    readonly takesBulk: boolean;
    readonly standby?: boolean;
    readonly mark: number;
    readonly bytesPerSecond: number;
    readonly endpoint: SnapshotEndpoint;
  }[];
}

export interface SnapshotPeer {
  readonly id: number;
  readonly tun: Pick<HeldDevice, 'fd' | 'token' | 'udpFrames'> | undefined;
  readonly policy: number;
  /** Bytes of UDP payload. */
  readonly largestDatagram: number;
  readonly paths: SnapshotPaths;
  readonly send: SnapshotSendKey | undefined;
  readonly receive: readonly SnapshotReceiveKey[];
  readonly limits: readonly { readonly service: number; readonly bitsPerSecond: number }[];
}

class Writer {
  #bytes: Buffer;
  #used = 0;

  constructor(capacity = 4096) {
    this.#bytes = Buffer.alloc(capacity);
  }

  #room(length: number): number {
    const at = this.#used;
    this.#used += length;
    if (this.#used > this.#bytes.length) {
      const grown = Buffer.alloc(Math.max(this.#used, this.#bytes.length * 2));
      this.#bytes.copy(grown);
      // It may have held keys.
      this.#bytes.fill(0);
      this.#bytes = grown;
    }
    return at;
  }
  u8(value: number): void {
    // Room first: it may take another buffer.
    const at = this.#room(1);
    this.#bytes.writeUInt8(value, at);
  }
  u16(value: number): void {
    const at = this.#room(2);
    this.#bytes.writeUInt16LE(value, at);
  }
  u32(value: number): void {
    const at = this.#room(4);
    this.#bytes.writeUInt32LE(value >>> 0, at);
  }
  u64(value: number): void {
    const at = this.#room(8);
    this.#bytes.writeBigUInt64LE(BigInt(value), at);
  }
  bytes(value: Uint8Array): void {
    const at = this.#room(value.length);
    this.#bytes.set(value, at);
  }
  hex(value: string): void {
    const at = this.#room(value.length / 2);
    this.#bytes.write(value, at, 'hex');
  }
  done(): Buffer {
    return this.#bytes.subarray(0, this.#used);
  }
}

/** IPv4 addresses as `::ffff:a.b.c.d`. Throws RangeError for what is no address. */
function mappedAddress(address: string): Buffer {
  const bytes = addressBytes(address);
  return bytes.length === 16 ? bytes : Buffer.concat([Buffer.alloc(10), Buffer.from([0xff, 0xff]), bytes]);
}

function encodePaths(out: Writer, { endpoint, calls, further }: SnapshotPaths): void {
  const encodeEndpoint = ({ to, token }: SnapshotEndpoint): void => {
    out.u16(to?.port ?? 0);
    out.bytes(to === undefined ? Buffer.alloc(16) : mappedAddress(to.address));
    out.u32(0);
    out.u32(token);
  };
  out.u8(endpoint.to === undefined ? 0 : 1);
  out.u8(further.length);
  encodeEndpoint(endpoint);
  if (further.length === 0) return;
  out.u8(calls);
  for (const path of further) {
    out.u8(path.number);
    out.u8((path.takesBulk ? 1 : 0) | (path.standby ? 2 : 0));
    out.u32(path.mark);
    out.u32(path.bytesPerSecond);
    encodeEndpoint(path.endpoint);
  }
}

/** The result holds keys: the caller wipes it. */
export function encodePeer(peer: SnapshotPeer): Buffer {
  const out = new Writer(1024);
  out.u32(peer.id);
  out.u32(peer.tun?.fd ?? -1);
  out.u32(peer.tun?.token ?? 0);
  out.u32(peer.policy);
  out.u16(peer.largestDatagram);
  out.u16(peer.tun?.udpFrames === true ? 1 : 0);
  encodePaths(out, peer.paths);
  out.u8(peer.send === undefined ? 0 : 1);
  if (peer.send !== undefined) {
    out.u32(peer.send.id);
    out.u32(peer.send.index);
    out.u8(peer.send.aead);
    out.bytes(peer.send.key);
    out.bytes(peer.send.aegis);
  }
  out.u32(peer.receive.length);
  for (const key of peer.receive) {
    out.u32(key.id);
    out.u32(key.index);
    out.bytes(key.aes);
    out.bytes(key.chacha);
    out.bytes(key.aegis);
  }
  out.u32(peer.limits.length);
  for (const limit of peer.limits) {
    out.u32(limit.service);
    out.u64(limit.bitsPerSecond);
  }
  return out.done();
}

/** `peers`: results of `encodePeer`. The result holds keys too. */
export function encodeSnapshot(
  peers: readonly Uint8Array[],
  treatments: readonly (Treatment & { readonly service: number })[] = [],
): Buffer {
  const out = new Writer(peers.reduce((sum, { length }) => sum + length, 4 + 6 * treatments.length));
  out.u32(peers.length);
  for (const peer of peers) out.bytes(peer);
  for (const { service, trafficClass, avoidsStandby } of treatments) {
    out.u32(service);
    out.u8(CLASS_NUMBER[trafficClass ?? 'normal']);
    out.u8(avoidsStandby ? 1 : 0);
  }
  return out.done();
}

type Class = TunnelPolicy['exits']['classes'][number];

const BLOCK = { plain: 0, shared: 1, narrowed: 2, common: 3 } as const;

/** `kCommonPolicy` of native/tunnel/policy.h. */
export const COMMON_POLICY = 0;

/** The lists that these policies share, as the exits of one policy. Undefined if they share none. */
export function commonPolicy(policies: readonly TunnelPolicy[]): TunnelPolicy | undefined {
  const lists = new Map(
    policies.flatMap(({ exits }) =>
      exits.classes.flatMap(({ shared, ...one }) => (shared ? [[one.blocks, one] as const] : [])),
    ),
  );
  if (lists.size === 0) return undefined;
  return {
    entries: { fallback: null, classes: [] },
    exits: { fallback: null, classes: [...lists.values()] },
  };
}

function encodeSharing(
  out: Writer,
  { blocks, shared }: Class,
  common: TunnelPolicy | undefined,
  service: number,
) {
  const lists = common?.exits.classes ?? [];
  const before = lists.slice(
    0,
    lists.findIndex((one) => one.blocks === blocks),
  );
  out.u8(BLOCK.common);
  out.u32(before.reduce((sum, one) => sum + one.blocks.length, 0));
  out.u32(blocks.length);
  out.u32(service);
  out.u32(shared?.except.length ?? 0);
  for (const addresses of shared?.except ?? []) out.hex(addresses);
}

function encodeHead(out: Writer, { family, source_length, dest_length }: Class): void {
  out.u8(family === 'ipv4' ? 4 : 6);
  out.u8(source_length ?? ANY_ADDRESS);
  out.u8(dest_length ?? ANY_ADDRESS);
}

/**
 * Refers to the blocks of `previous`, the policy that the threads have, instead of repeating them. `serviceNumber` gives the
 * number that limits of the same peer name. The threads must have `common`, the result of `commonPolicy`.
 */
export function* encodePolicy(
  policy: TunnelPolicy,
  previous: TunnelPolicy | undefined,
  serviceNumber: (serviceId: string) => number,
  common?: TunnelPolicy,
): Work<Buffer> {
  const out = new Writer();
  for (const side of ['entries', 'exits'] as const) {
    const { fallback, classes } = policy[side];
    const known = new Map<unknown, number>();
    for (const { blocks, shared } of previous?.[side].classes ?? [])
      for (const block of shared ? [] : blocks) known.set(block, known.size);
    out.u32(fallback === null ? NO_SERVICE : serviceNumber(fallback));
    out.u32(classes.reduce((sum, { blocks, shared }) => sum + (shared ? 1 : blocks.length), 0));
    for (const one of classes) {
      const { narrowed, blocks, shared } = one;
      if (shared !== undefined) {
        encodeHead(out, one);
        encodeSharing(out, one, common, serviceNumber(shared.route.service_id));
        continue;
      }
      for (const block of blocks) {
        const index = known.get(block);
        encodeHead(out, one);
        out.u8(index !== undefined ? BLOCK.shared : narrowed ? BLOCK.narrowed : BLOCK.plain);
        out.u32(index ?? block.length);
        if (index !== undefined) continue;
        for (const route of block) {
          out.hex(route.addresses);
          out.u32(serviceNumber(route.service_id));
          if (route.engine_choice !== undefined) out.hex(route.engine_choice);
        }
        yield;
      }
    }
  }
  return out.done();
}

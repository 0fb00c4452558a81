/** The engine's state for one peer, and the steps of a tick that need no add-on. */
import type { Phase } from '../contract.ts';
import type { TunnelKeySource, TunnelPeer, TunnelPolicy } from './contract.ts';
import type { HeldDevice } from './device.ts';
import type { Carried, Keyring } from './keyring.ts';
import type { PeerPaths, Steered } from './peer-paths.ts';
import type { Role } from './peer-phase.ts';
import { encodePeer } from './snapshot.ts';
import { type Fit, UNKNOWN_FIT } from './socket.ts';
import { type PeerTotals, sumOf } from './totals.ts';

/** A peer unheard for so long, while unknown keys come in, may have moved on to epochs we have not made. */
const SILENT_MS = 3_000;

const NOTHING_CARRIED: Carried = { sent: new Map(), received: new Map() };

export interface PeerState {
  readonly peerId: string;
  /** Number in the native tables; also of its policy. */
  readonly number: number;
  readonly keyring: Keyring;
  /** Undefined: no service needs the peer any more, its keys are kept until their sessions end. */
  config: TunnelPeer | undefined;
  device: HeldDevice | undefined;
  policy: TunnelPolicy | undefined;
  fit: Fit;
  readonly paths: PeerPaths;
  role: Role;
  /** It has had a session. */
  takesLinks: boolean;
  /** Monotonic; undefined for never. */
  heardAt: number | undefined;
  /** As of the last tick. */
  phase: Phase;
  isOverLink: boolean;
  totals: PeerTotals | undefined;
  /** Its part of the last snapshot, which holds keys, and the values that it was made from. */
  encoded: { readonly bytes: Buffer; readonly inputs: readonly unknown[] } | undefined;
}

export const newPeerState = (
  parts: Pick<PeerState, 'peerId' | 'number' | 'keyring' | 'paths'>,
): PeerState => ({
  ...parts,
  config: undefined,
  device: undefined,
  policy: undefined,
  fit: UNKNOWN_FIT,
  role: 'other',
  takesLinks: false,
  heardAt: undefined,
  phase: 'probing',
  isOverLink: false,
  totals: undefined,
  encoded: undefined,
});

/** The peer's part of a snapshot. Each peer changes its key every two minutes, so a hub encodes only the one that has changed. */
export function encodedOf(state: PeerState, serviceNumber: (serviceId: string) => number): Buffer {
  const { number, config, device, fit, keyring, paths, encoded } = state;
  const inputs = [config, device, fit, keyring.version, paths.version];
  if (encoded?.inputs.every((one, at) => one === inputs[at])) return encoded.bytes;
  const bytes = encodePeer({
    id: number,
    tun: config === undefined ? undefined : device,
    policy: number,
    largestDatagram: fit.largestDatagram,
    paths: paths.snapshot(),
    send: keyring.send,
    receive: keyring.receive,
    limits: (config?.limits ?? []).map(({ serviceId, bitsPerSecond }) => ({
      service: serviceNumber(serviceId),
      bitsPerSecond,
    })),
  });
  encoded?.bytes.fill(0);
  state.encoded = { bytes, inputs };
  return bytes;
}

export function wipeKeys(state: PeerState): void {
  state.keyring.wipe();
  state.encoded?.bytes.fill(0);
  state.encoded = undefined;
}

/** Looks at keys and counters; true when the threads need a new snapshot. */
export function look(
  state: PeerState,
  after: PeerTotals | undefined,
  now: number,
  unknownCame: boolean,
): boolean {
  const before = state.totals;
  state.totals = after;
  if (after !== before) {
    if (sumOf(after, 'receivedDatagrams') !== sumOf(before, 'receivedDatagrams')) state.heardAt = now;
    if (after) state.paths.count(after.paths);
  }
  const silent = now - (state.heardAt ?? Number.NEGATIVE_INFINITY) > SILENT_MS;
  if (unknownCame && silent) state.keyring.widen();
  const { changed, switched } = state.keyring.update(now, after ?? NOTHING_CARRIED);
  if (switched) state.paths.renew();
  else if (state.keyring.unheard(now)) state.paths.greet();
  return changed;
}

export function steer(
  state: PeerState,
  now: number,
  session: ReturnType<TunnelKeySource['current']>,
  answersOnly: (path: number) => boolean,
): Steered {
  state.takesLinks ||= session !== undefined;
  return state.paths.steer(now, { takesLinks: state.takesLinks, role: state.role, answersOnly });
}

/** When time alone gives `look` or `steer` work again. */
export const restsUntil = ({ keyring, paths, config }: PeerState): number =>
  Math.min(keyring.restsUntil, config === undefined ? Number.POSITIVE_INFINITY : paths.restsUntil);

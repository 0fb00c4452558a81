/** The effects that statements of nftables and targets of iptables share. Pure. */
import { type Bits, isKnown, type Truth, unknown } from './bits.ts';
import type { Host } from './host.ts';
import { isTracked, merged, type Packet } from './packet.ts';

/** `refuse` is RST or "port unreachable"; `prohibit` is any other ICMP error. */
export type Verdict = 'drop' | 'refuse' | 'prohibit' | 'unknown';
export type Action =
  Verdict | 'accept' | 'continue' | 'return' | { readonly chain: string; readonly returns: boolean };

/** Of one expression. An empty effect lets the rule continue. */
export interface Effect {
  readonly matches?: Truth;
  readonly packet?: Packet | undefined;
  /** The rule ends with one of these. */
  readonly actions?: readonly Action[];
}

export const UNKNOWN_EFFECT: Effect = { matches: 'unknown', actions: ['unknown'] };

/** Without a program on the queue, the kernel decides. */
export function queue({ queues }: Host, first: number, count: number, bypass: boolean): Effect {
  if (queues === undefined || queues.some((one) => one >= first && one < first + count))
    return UNKNOWN_EFFECT;
  return { actions: [bypass ? 'accept' : 'drop'] };
}

/** The first choice counts, and only before conntrack. */
export function chooseTracking(packet: Packet, tracking: 'template' | 'untracked'): Effect {
  if (packet.tracking === 'pending') return { packet: { ...packet, tracking } };
  return packet.tracking === 'template' ? { packet: merged(packet, { ...packet, tracking }) } : {};
}

export function ifTracked(packet: Packet, change: Partial<Packet>): Effect {
  const tracked = isTracked(packet);
  if (tracked === false) return {};
  return { packet: merged({ ...packet, ...change }, tracked === true ? undefined : packet) };
}

/** The one value of a range; unknown if the kernel has a choice. */
export const oneOf = (least: Bits, most: Bits): Bits =>
  least === most && isKnown(least) ? least : unknown(least.length / 8);

/** Destination NAT. */
export const translate = (
  packet: Packet,
  address = packet.destination.address,
  port = packet.destination.port,
): Effect => ({
  packet: { ...packet, destination: { address, port }, translated: true },
  actions: ['accept'],
});

export const translateSource = (packet: Packet): Effect => ({
  packet: { ...packet, sourceTranslated: true },
  actions: ['accept'],
});

/** A redirect leads to the first address of the arrival interface, or of loopback. */
export function redirect(packet: Packet, { addresses }: Host, port: Bits | undefined): Effect {
  const { arrival = { index: 1 }, destination } = packet;
  const { length } = destination.address;
  const first = addresses.find(
    ({ bits, linkIndex }) =>
      bits.length === length && typeof arrival === 'object' && linkIndex === arrival.index,
  );
  return translate(packet, first?.bits ?? unknown(length / 8), port);
}

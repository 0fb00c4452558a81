/** A partly known packet on its way through the hooks. Pure. */
import type { Link } from '../contract.ts';
import { type Bits, either, type Truth, word } from './bits.ts';
import type { Place } from './host.ts';

export interface End {
  readonly address: Bits;
  readonly port: Bits;
}

/** `any`: it differs among the packets meant. */
export type Device = Pick<Link, 'index' | 'name' | 'group' | 'hardwareType'> | 'any' | 'unknown';

export const TCP_FLAGS = { syn: '02', 'syn-ack': '12', ack: '10' } as const;

export interface Packet {
  readonly kind: keyof typeof TCP_FLAGS | 'udp';
  /** Its place in the connection. */
  readonly role: 'first' | 'reply' | 'later';
  readonly source: End;
  readonly destination: End;
  readonly arrival?: Device | undefined;
  readonly departure?: Device | undefined;
  /** The route to its source. `marked`: by the arrival interface, but only for a lookup that includes its mark. */
  readonly wayBack: 'arrival' | 'elsewhere' | 'none' | 'marked';
  readonly mark: Bits;
  readonly connectionMark: Bits;
  /** `pending` until conntrack has seen it; `template` if a rule has chosen a zone or helper by then. */
  readonly tracking: 'pending' | 'template' | 'tracked' | 'untracked' | 'unknown';
  /** By destination NAT. */
  readonly translated: Truth;
  readonly translatedBy?: Place | undefined;
  /** By source NAT. The new source is not followed. */
  readonly sourceTranslated: Truth;
  /** Conntrack may have missed an earlier packet of its connection. */
  readonly isStray: boolean;
  /** The sets that rules may have changed for this connection, each as `TABLE SET`. */
  readonly changedSets: readonly string[];
}

export const newPacket = (
  known: Pick<Packet, 'kind' | 'source' | 'destination'> & Partial<Packet>,
): Packet => ({
  role: 'first',
  wayBack: 'arrival',
  mark: word(0),
  connectionMark: word(0),
  tracking: 'pending',
  translated: false,
  sourceTranslated: false,
  isStray: false,
  changedSets: [],
  ...known,
});

export const isIpv6 = ({ source }: Packet): boolean => source.address.length === 128;

export const isTracked = ({ tracking, isStray }: Packet): Truth =>
  tracking === 'unknown' || tracking === 'template' || (tracking === 'tracked' && isStray)
    ? 'unknown'
    : tracking === 'tracked';

/** Covers a packet that took either of two ways. It stays the same object unless a rule has written to it. */
export function merged(a: Packet | undefined, b: Packet | undefined): Packet | undefined {
  if (a === undefined || b === undefined || a === b) return a ?? b;
  const willBeTracked = [a, b].every(({ tracking }) => tracking === 'pending' || tracking === 'template');
  return {
    ...a,
    destination: {
      address: either(a.destination.address, b.destination.address),
      port: either(a.destination.port, b.destination.port),
    },
    mark: either(a.mark, b.mark),
    connectionMark: either(a.connectionMark, b.connectionMark),
    tracking: a.tracking === b.tracking ? a.tracking : willBeTracked ? 'template' : 'unknown',
    translated: a.translated === b.translated ? a.translated : 'unknown',
    sourceTranslated: a.sourceTranslated === b.sourceTranslated ? a.sourceTranslated : 'unknown',
    translatedBy: a.translatedBy ?? b.translatedBy,
    changedSets: [...new Set([...a.changedSets, ...b.changedSets])],
  };
}

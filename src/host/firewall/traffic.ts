/** The traffic that doctor follows through a host's rules. Pure. */

import type { Link } from '../../kernel/contract.ts';
import {
  addressBits,
  type Bits,
  highest,
  lowest,
  portBits,
  varying,
  word,
} from '../../kernel/rule-walk/bits.ts';
import type { Walk } from '../../kernel/rule-walk/chains.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import type { End, Packet } from '../../kernel/rule-walk/packet.ts';
import { type Hook, walk } from '../../kernel/rule-walk/walk.ts';
import { BEHIND_FILTERS, PRIORITY } from '../../rules/hooks.ts';
import { deviceName } from '../../rules/shared/devices.ts';
import { MARK } from '../../rules/state.ts';
import { type AnyChoice, choiceSuffix, portRanges } from '../../vocabulary/net/route-choice.ts';

export interface CarriedRoute extends AnyChoice {
  /** This host's part in it. */
  readonly side: 'entry' | 'exit';
  readonly source_cidr: string | null;
  readonly dest_cidr: string | null;
  /** The interfaces that its traffic would come in and go out by without Arctic, where they are known. */
  readonly arrival?: Link | undefined;
  readonly departure?: Link | undefined;
}

export interface Port {
  readonly protocol: 'tcp' | 'udp';
  readonly port: number;
}

export const describe = ({ source_cidr, dest_cidr, ...choice }: CarriedRoute): string =>
  [source_cidr && `from ${source_cidr}`, dest_cidr && `to ${dest_cidr}`].filter(Boolean).join(' ') +
  choiceSuffix(choice);

export function networksOf({ source_cidr, dest_cidr }: CarriedRoute): {
  readonly from: Bits;
  readonly to: Bits;
} {
  const any = (dest_cidr ?? source_cidr)?.includes(':') ? '::/0' : '0.0.0.0/0';
  return { from: addressBits(source_cidr ?? any), to: addressBits(dest_cidr ?? any) };
}

/** Halves a pattern until `judge` takes or drops each part whole. */
function partsOf(bits: Bits, judge: (first: Bits, last: Bits) => boolean | 'split'): readonly Bits[] {
  const verdict = judge(lowest(bits), highest(bits));
  if (verdict !== 'split') return verdict ? [bits] : [];
  return ['0', '1'].flatMap((bit) => partsOf(bits.replace('*', bit), judge));
}

/** Whether one of the ranges holds all from `first` to `last`, or none holds any. */
const within = (ranges: readonly (readonly Bits[])[], first: Bits, last: Bits): boolean | 'split' =>
  ranges.some(([low = '', high = '']) => low <= first && last <= high) ||
  (ranges.some(([low = '', high = '']) => low <= last && first <= high) && 'split');

/** The destinations and ports of the TCP that a route takes within `to`, as patterns. */
export function tcpOf(
  route: CarriedRoute,
  to = networksOf(route).to,
): {
  readonly addresses: readonly Bits[];
  readonly ports: readonly Bits[];
} {
  if ((route.protocol ?? 'tcp') !== 'tcp') return { addresses: [], ports: [] };
  const excepted = (route.except_cidrs ?? [])
    .map(addressBits)
    .filter(({ length }) => length === to.length)
    .map((bits) => [lowest(bits), highest(bits)]);
  const ranges = portRanges(route.ports).map((range) => range.map(portBits));
  return {
    addresses: partsOf(to, (first, last) => {
      const isExcepted = within(excepted, first, last);
      return isExcepted === 'split' ? isExcepted : !isExcepted;
    }),
    ports: partsOf(varying(2), (first, last) => ranges.length === 0 || within(ranges, first, last)),
  };
}

/** The default is a port that no rule is likely to name. */
export const endOf = (address: Bits, port = 47_923): End => ({ address, port: portBits(port) });

/** An ordinary host of the network. The pattern avoids first addresses, and private and multicast ranges. */
export function sampleOf(network: Bits, pattern = '00101101'): Bits {
  const prefix = network.replaceAll('*', '');
  return prefix.padEnd(network.length, pattern);
}

const ARPHRD_NONE = 0xfffe;
export const TUNNEL = {
  index: 0x7fff_ffff,
  name: deviceName(MARK.tunnel + 1),
  group: 0,
  hardwareType: ARPHRD_NONE,
};

/** With the mark that the agent gives such a packet while other programs check its source. */
export const walkFromTunnel = (host: Host, hooks: readonly Hook[], packet: Packet): Walk =>
  walk(host, hooks, { ...packet, arrival: TUNNEL }, [
    { hook: 'prerouting', priority: PRIORITY, to: { mark: word(MARK.tunnel + MARK.sent + 1) } },
    { hook: 'prerouting', priority: BEHIND_FILTERS, to: { mark: word(0) } },
  ]);

const LINK_LOCAL = addressBits('fe80::/10').replaceAll('*', '');
const LOOPBACK = [addressBits('127.0.0.1'), addressBits('::1')];

/** The addresses of one family that other networks can reach, each with its interface. */
export const ownAddresses = ({ addresses, links }: Host, like: Bits) =>
  addresses.flatMap((one) => {
    const link = links.find(({ index }) => index === one.linkIndex);
    return link?.up &&
      one.bits.length === like.length &&
      !one.bits.startsWith(LINK_LOCAL) &&
      !LOOPBACK.includes(one.bits)
      ? [{ ...one, link }]
      : [];
  });

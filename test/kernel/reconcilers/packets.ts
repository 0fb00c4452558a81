/** The headers of IP packets for a raw socket, in hex. The kernel completes the IPv4 header; no rule reads another checksum. */
import ipaddr from 'ipaddr.js';

export interface Flow {
  readonly source: string;
  readonly dest: string;
  readonly protocol: 'tcp' | 'udp' | 'icmp';
  readonly port: number;
}

const CLIENT_PORT = 40_000;
/** The probe leaves packets with this hop limit untracked, so their fragments are not joined. */
export const UNTRACKED_HOPS = 33;

const hex = (value: number, bytes: number): string => value.toString(16).padStart(2 * bytes, '0');
const address = (text: string): string => Buffer.from(ipaddr.parse(text).toByteArray()).toString('hex');
const isV6 = ({ dest }: Flow): boolean => dest.includes(':');

export const numberOf = (flow: Flow): number =>
  ({ tcp: 6, udp: 17, icmp: isV6(flow) ? 58 : 1 })[flow.protocol];

interface Shape {
  readonly length: number;
  readonly hops?: number;
  /** A fragment at this offset. Over IPv4 the first one has an option instead, which also moves its ports. */
  readonly offset?: number | undefined;
}

function header(flow: Flow, { length, hops = 64, offset }: Shape): string {
  const ends = address(flow.source) + address(flow.dest);
  const protocol = hex(numberOf(flow), 1);
  if (isV6(flow)) {
    const fragment = offset === undefined ? '' : `${protocol}00${hex(offset + 1, 2)}00000001`;
    return `60000000${hex(length - 40, 2)}${fragment ? '2c' : protocol}${hex(hops, 1)}${ends}${fragment}`;
  }
  const option = offset === 0 ? '01010100' : '';
  return `4${option ? 6 : 5}00${hex(length, 2)}0001${hex((offset ?? 0) / 8, 2)}${hex(hops, 1)}${protocol}0000${ends}${option}`;
}

function transport(flow: Flow, from: number, to: number): string {
  if (flow.protocol === 'icmp') return isV6(flow) ? '8000000000010001' : '0800000000010001';
  return (
    hex(from, 2) + hex(to, 2) + (flow.protocol === 'tcp' ? '00000001000000005002ffff00000000' : '00080000')
  );
}

/** The first packet of a flow, or a later fragment of it. */
export const firstPacket = (flow: Flow, shape: Shape): string =>
  header(flow, shape) + (shape.offset ? '' : transport(flow, CLIENT_PORT, flow.port));

/** A router at the client's site reports that an answer is too long. `offset` is that of the answer. */
export function errorAboutAnswer(flow: Flow, router: string, { length, offset }: Shape): string {
  const answer = { ...flow, source: flow.dest, dest: flow.source };
  return (
    header({ ...flow, source: router, protocol: 'icmp' }, { length }) +
    (isV6(flow) ? '0200000000000500' : '0304000000000500') +
    header(answer, { length: 1_500, offset }) +
    transport(flow, flow.port, CLIENT_PORT)
  );
}

/** What conntrack keeps of connections (linux/netfilter/nfnetlink_conntrack.h): looked through, and changed one by one. */
import type { NativeAddon } from '../../native/addon.ts';
import { readHost32 } from '../../native/byte-order.ts';
import { type FlowFilter, type Flows, KernelError, type TrackedFlow } from '../contract.ts';
import { findAttribute, type Of, type Schema } from '../netlink/codec.ts';
import { Datagram, NLM_F_ACK, NLM_F_DUMP } from '../netlink/datagram.ts';
import { openNetlinkSocket, type ReceivedMessage } from '../netlink/socket.ts';
import { GENERIC_HEADER } from '../nft/requests.ts';
import { NETLINK_NETFILTER } from '../nft/schema.ts';
import { nfgenmsg } from '../nft/transaction.ts';
import { AF_INET, AF_INET6, familyNumber, familyOf } from '../rt/cidr.ts';

const NFNL_SUBSYS_CTNETLINK = 1 << 8;
/** IPCTNL_MSG_CT_NEW, which creates no entry without NLM_F_CREATE. */
const UPDATE = NFNL_SUBSYS_CTNETLINK;
const GET = NFNL_SUBSYS_CTNETLINK | 1;
const DELETE = NFNL_SUBSYS_CTNETLINK | 2;
const CTA = { original: 1, reply: 2, status: 3, timeout: 7, mark: 8, id: 12, zone: 18, labels: 22 } as const;
const CTA_TUPLE = { addresses: 1, protocol: 2 } as const;
/** Source and destination. */
const CTA_IP = { ipv4: [1, 2], ipv6: [3, 4] } as const;
const CTA_PROTO_NUM = 1;
const CTA_PROTO_SRC_PORT = 2;
const CTA_PROTO_DST_PORT = 3;
const IPPROTO_TCP = 6;
const IPPROTO_UDP = 17;

/** How a message names its entry: the tuple, and what tells it from a successor with the same. A zone of one direction is part of the tuple. */
const entrySchema = {
  original: [1, 'hex'],
  timeout: [7, 'be32'],
  id: [12, 'be32'],
  zone: [18, 'hex'],
} as const satisfies Schema;

const filterSchema = {
  original: [1, 'nest', { transport: [2, 'nest', { protocol: [1, 'u8'] }] }],
  status: [3, 'be32'],
  mark: [8, 'be32'],
  mask: [21, 'be32'],
  fields: [25, 'nest', { original: [1, 'u32'] }],
} as const satisfies Schema;
const IPS_EXPECTED = 1;
const IPS_SEEN_REPLY = 2;
const IPS_SRC_NAT = 16;
const CTA_FILTER_F_CTA_PROTO_NUM = 1 << 3;

/** The dumps that list these flows, each with its family. The kernel filters by protocol only within one family. */
function dumpsOf(among: FlowFilter | undefined): readonly (readonly [number, Of<typeof filterSchema>])[] {
  if (among !== 'udp' && among !== 'tcp')
    return [[0, typeof among === 'string' ? { status: IPS_SRC_NAT } : (among ?? {})]];
  const filter = {
    original: { transport: { protocol: among === 'udp' ? IPPROTO_UDP : IPPROTO_TCP } },
    fields: { original: CTA_FILTER_F_CTA_PROTO_NUM },
  };
  return [AF_INET, AF_INET6].map((family) => [family, filter]);
}

export interface Conntrack extends Flows {
  close(): Promise<void>;
}

export function openConntrack(addon: NativeAddon, netnsPath: string | undefined): Conntrack {
  const socket = openNetlinkSocket(addon, { protocol: NETLINK_NETFILTER, netnsPath });
  let areHidden = false;

  const find: Flows['find'] = async (isChosen, among) => {
    const chosen: TrackedFlow[] = [];
    let isShown = false;
    for (const [family, filter] of dumpsOf(among)) {
      const datagram = new Datagram(256);
      const subject = 'list tracked connections';
      datagram.add({ type: GET, flags: NLM_F_DUMP, header: nfgenmsg(family), subject }, filterSchema, filter);
      // The kernel walks its whole hash table, even if it is empty.
      datagram.isSlow = true;
      try {
        await socket.dump(datagram, (message) => {
          const flow = readFlow(message, among);
          if (flow !== undefined && isChosen(flow)) chosen.push(flow);
        });
        isShown = true;
      } catch (error) {
        // The module (nf_conntrack_netlink) is not there, and may not be loaded (kernel.modules_disabled).
        if (!(error instanceof KernelError) || error.code !== 'EINVAL') throw error;
      }
    }
    areHidden = !isShown;
    return chosen;
  };

  /** False if the flow has ended by itself. */
  async function change(type: number, subject: string, flow: TrackedFlow, fields: Of<typeof entrySchema>) {
    const datagram = new Datagram(256);
    const head = { type, flags: NLM_F_ACK, header: nfgenmsg(familyNumber(flow.family)), subject };
    datagram.add(head, entrySchema, { ...flow.entry, ...fields });
    try {
      await socket.request(datagram);
      return true;
    } catch (error) {
      if (!(error instanceof KernelError) || error.code !== 'ENOENT') throw error;
      return false;
    }
  }

  async function remove(flows: readonly TrackedFlow[]): Promise<number> {
    let count = 0;
    for (const flow of flows)
      if (await change(DELETE, 'forget a connection', flow, { id: flow.id })) count += 1;
    return count;
  }

  return {
    find,
    areHidden: () => areHidden,
    remove,
    async forget(isChosen, among, prepare) {
      const chosen = await find(isChosen, among);
      if (chosen.length > 0) await prepare?.();
      return remove(chosen);
    },
    async setTimeout(flow, timeout) {
      await change(UPDATE, 'set the timeout of a connection', flow, { timeout });
    },
    close: () => socket.close(),
  };
}

/** The bits are numbered as in `matchCtLabel`. */
function readLabels(bits: Buffer): readonly number[] {
  const labels: number[] = [];
  for (let at = 0; at < bits.length; at += 4)
    for (let word = readHost32(bits, at); word !== 0; word &= word - 1)
      labels.push(8 * at + 31 - Math.clz32(word & -word));
  return labels;
}

/** A busy host tracks mostly TCP, so the flows that are not asked for are left out early. */
function readFlow(
  { bytes, start, end }: ReceivedMessage,
  among: FlowFilter | undefined,
): TrackedFlow | undefined {
  const wantsAttempts = among === 'unanswered-tcp-with-source-nat';
  const wantsTcp = wantsAttempts || among === 'tcp';
  const message = { start: start + GENERIC_HEADER, end };
  const find = (outer: typeof message | undefined, id: number) =>
    outer && findAttribute(bytes, outer.start, outer.end, id);
  const transport = find(find(message, CTA.original), CTA_TUPLE.protocol);
  const protocol = find(transport, CTA_PROTO_NUM);
  if (protocol === undefined || (bytes[protocol.start] === IPPROTO_TCP) !== wantsTcp) return undefined;
  const statusAt = find(message, CTA.status);
  const status = statusAt ? bytes.readUInt32BE(statusAt.start) : 0;
  if (wantsAttempts && (status & (IPS_SEEN_REPLY | IPS_SRC_NAT)) !== IPS_SRC_NAT) return undefined;
  const family = familyOf(bytes.readUInt8(start));
  if (family === undefined) return undefined;
  const [source, destination, answeredBy, answeredTo] = [CTA.original, CTA.reply].flatMap((tuple) =>
    CTA_IP[family].map((id) => {
      const address = find(find(find(message, tuple), CTA_TUPLE.addresses), id);
      return address && bytes.toString('hex', address.start, address.end);
    }),
  );
  if (!source || !destination || !answeredBy || !answeredTo) return undefined;
  const replyTransport = find(find(message, CTA.reply), CTA_TUPLE.protocol);
  const port = (outer: typeof transport, id: number) => {
    const at = find(outer, id);
    return at && bytes.readUInt16BE(at.start);
  };
  const word = (id: number): number => {
    const at = find(message, id);
    return at ? bytes.readUInt32BE(at.start) : 0;
  };
  const hex = (id: number) => {
    const at = find(message, id);
    return at && bytes.toString('hex', at.start, at.end);
  };
  const labels = find(message, CTA.labels);
  return {
    family,
    source,
    destination,
    protocol: bytes.readUInt8(protocol.start),
    port: port(transport, CTA_PROTO_DST_PORT),
    sourcePort: port(transport, CTA_PROTO_SRC_PORT),
    isAnswered: (status & IPS_SEEN_REPLY) !== 0,
    isExpected: (status & IPS_EXPECTED) !== 0,
    labels: labels ? readLabels(bytes.subarray(labels.start, labels.end)) : [],
    answeredBy,
    answeredTo,
    answeredByPort: port(replyTransport, CTA_PROTO_SRC_PORT),
    answeredToPort: port(replyTransport, CTA_PROTO_DST_PORT),
    mark: word(CTA.mark),
    id: word(CTA.id),
    timeout: word(CTA.timeout),
    entry: { original: hex(CTA.original), zone: hex(CTA.zone) },
  };
}

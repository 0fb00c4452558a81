/** What conntrack keeps of connections (linux/netfilter/nfnetlink_conntrack.h): looked through, and forgotten one by one. */
import type { NativeAddon } from '../../native/addon.ts';
import { readHost32 } from '../../native/byte-order.ts';
import { type Flows, KernelError, type TrackedFlow } from '../contract.ts';
import { findAttribute, type Of, type Schema } from '../netlink/codec.ts';
import { Datagram, NLM_F_ACK, NLM_F_DUMP } from '../netlink/datagram.ts';
import { openNetlinkSocket, type ReceivedMessage } from '../netlink/socket.ts';
import { decode, GENERIC_HEADER } from '../nft/requests.ts';
import { NETLINK_NETFILTER } from '../nft/schema.ts';
import { nfgenmsg } from '../nft/transaction.ts';
import { familyOf } from '../rt/cidr.ts';

const NFNL_SUBSYS_CTNETLINK = 1 << 8;
const GET = NFNL_SUBSYS_CTNETLINK | 1;
const DELETE = NFNL_SUBSYS_CTNETLINK | 2;
const CTA = { original: 1, reply: 2, status: 3, mark: 8, labels: 22 } as const;
const CTA_TUPLE = { addresses: 1, protocol: 2 } as const;
/** Source and destination. */
const CTA_IP = { ipv4: [1, 2], ipv6: [3, 4] } as const;
const CTA_PROTO_NUM = 1;
const CTA_PROTO_SRC_PORT = 2;
const CTA_PROTO_DST_PORT = 3;
const IPPROTO_TCP = 6;

/** How a message names its entry: the tuple, and what tells it from a successor with the same. A zone of one direction is part of the tuple. */
const entrySchema = { original: [1, 'hex'], id: [12, 'hex'], zone: [18, 'hex'] } as const satisfies Schema;

const filterSchema = { status: [3, 'be32'], mark: [8, 'be32'], mask: [21, 'be32'] } as const satisfies Schema;
const IPS_SEEN_REPLY = 2;
const IPS_SRC_NAT = 16;

export interface Conntrack extends Pick<Flows, 'forget'> {
  close(): Promise<void>;
}

export function openConntrack(addon: NativeAddon, netnsPath: string | undefined): Conntrack {
  const socket = openNetlinkSocket(addon, { protocol: NETLINK_NETFILTER, netnsPath });

  async function choose(...[isChosen, among]: Parameters<Flows['forget']>): Promise<readonly Entry[]> {
    const chosen: Entry[] = [];
    const datagram = new Datagram(256);
    const head = { type: GET, flags: NLM_F_DUMP, header: nfgenmsg(0), subject: 'list tracked connections' };
    datagram.add(head, filterSchema, typeof among === 'string' ? { status: IPS_SRC_NAT } : (among ?? {}));
    // The kernel walks its whole hash table, even if it is empty.
    datagram.isSlow = true;
    try {
      await socket.dump(datagram, (message) => {
        const flow = readFlow(message, among === 'unanswered-tcp-with-source-nat');
        if (flow === undefined || !isChosen(flow)) return;
        const family = message.bytes.readUInt8(message.start);
        const { original, id, zone } = decode(entrySchema, message);
        chosen.push({ family, value: { original, id, zone } });
      });
    } catch (error) {
      // The module (nf_conntrack_netlink) is not there, and may not be loaded (kernel.modules_disabled).
      if (!(error instanceof KernelError) || error.code !== 'EINVAL') throw error;
    }
    return chosen;
  }

  return {
    async forget(isChosen, among, prepare) {
      let count = 0;
      const chosen = await choose(isChosen, among);
      if (chosen.length > 0) await prepare?.();
      for (const { family, value } of chosen) {
        const datagram = new Datagram(256);
        const head = {
          type: DELETE,
          flags: NLM_F_ACK,
          header: nfgenmsg(family),
          subject: 'forget a connection',
        };
        datagram.add(head, entrySchema, value);
        try {
          await socket.request(datagram);
          count += 1;
        } catch (error) {
          // It ended by itself.
          if (!(error instanceof KernelError) || error.code !== 'ENOENT') throw error;
        }
      }
      return count;
    },
    close: () => socket.close(),
  };
}

interface Entry {
  readonly family: number;
  readonly value: Of<typeof entrySchema>;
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
function readFlow({ bytes, start, end }: ReceivedMessage, wantsTcp: boolean): TrackedFlow | undefined {
  const message = { start: start + GENERIC_HEADER, end };
  const find = (outer: typeof message | undefined, id: number) =>
    outer && findAttribute(bytes, outer.start, outer.end, id);
  const transport = find(find(message, CTA.original), CTA_TUPLE.protocol);
  const protocol = find(transport, CTA_PROTO_NUM);
  if (protocol === undefined || (bytes[protocol.start] === IPPROTO_TCP) !== wantsTcp) return undefined;
  const statusAt = find(message, CTA.status);
  const status = statusAt ? bytes.readUInt32BE(statusAt.start) : 0;
  if (wantsTcp && (status & (IPS_SEEN_REPLY | IPS_SRC_NAT)) !== IPS_SRC_NAT) return undefined;
  const family = familyOf(bytes.readUInt8(start));
  if (family === undefined) return undefined;
  const [source, destination, answeredBy, answeredTo] = [CTA.original, CTA.reply].flatMap((tuple) =>
    CTA_IP[family].map((id) => {
      const address = find(find(find(message, tuple), CTA_TUPLE.addresses), id);
      return address && bytes.toString('hex', address.start, address.end);
    }),
  );
  if (!source || !destination || !answeredBy || !answeredTo) return undefined;
  const mark = find(message, CTA.mark);
  const port = find(transport, CTA_PROTO_DST_PORT);
  const sourcePort = find(transport, CTA_PROTO_SRC_PORT);
  const labels = find(message, CTA.labels);
  return {
    family,
    source,
    destination,
    protocol: bytes.readUInt8(protocol.start),
    port: port && bytes.readUInt16BE(port.start),
    sourcePort: sourcePort && bytes.readUInt16BE(sourcePort.start),
    isAnswered: (status & IPS_SEEN_REPLY) !== 0,
    labels: labels ? readLabels(bytes.subarray(labels.start, labels.end)) : [],
    answeredBy,
    answeredTo,
    mark: mark ? bytes.readUInt32BE(mark.start) : 0,
  };
}

/** What conntrack keeps of connections (linux/netfilter/nfnetlink_conntrack.h): looked through, and forgotten one by one. */
import type { NativeAddon } from '../../native/addon.ts';
import { type Flows, KernelError, type TrackedFlow } from '../contract.ts';
import { attributesIn, type Of, type Schema } from '../netlink/codec.ts';
import { Datagram, NLM_F_ACK, NLM_F_DUMP } from '../netlink/datagram.ts';
import { openNetlinkSocket, type ReceivedMessage } from '../netlink/socket.ts';
import { decode, GENERIC_HEADER } from '../nft/requests.ts';
import { NETLINK_NETFILTER } from '../nft/schema.ts';
import { nfgenmsg } from '../nft/transaction.ts';
import { familyOf } from '../rt/cidr.ts';

const NFNL_SUBSYS_CTNETLINK = 1 << 8;
const GET = NFNL_SUBSYS_CTNETLINK | 1;
const DELETE = NFNL_SUBSYS_CTNETLINK | 2;
const CTA = { original: 1, reply: 2, mark: 8 } as const;
const CTA_TUPLE = { addresses: 1, protocol: 2 } as const;
/** CTA_IP_V4_SRC, CTA_IP_V6_SRC; the others are destinations. */
const SOURCES = [1, 3];
const CTA_PROTO_NUM = 1;
const IPPROTO_TCP = 6;

/** How a message names its entry: the tuple, and what tells it from a successor with the same. */
const entrySchema = { original: [1, 'hex'], id: [12, 'hex'], zone: [18, 'hex'] } as const satisfies Schema;

export interface Conntrack extends Pick<Flows, 'forget'> {
  close(): Promise<void>;
}

export function openConntrack(addon: NativeAddon, netnsPath: string | undefined): Conntrack {
  const socket = openNetlinkSocket(addon, { protocol: NETLINK_NETFILTER, netnsPath });

  async function choose(isChosen: (flow: TrackedFlow) => boolean): Promise<readonly Entry[]> {
    const chosen: Entry[] = [];
    const datagram = new Datagram(256);
    const head = { type: GET, flags: NLM_F_DUMP, header: nfgenmsg(0), subject: 'list tracked connections' };
    datagram.add(head, {}, {});
    // The kernel walks its whole hash table, even if it is empty.
    datagram.isSlow = true;
    try {
      await socket.dump(datagram, (message) => {
        const flow = readFlow(message);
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
    async forget(isChosen) {
      let count = 0;
      for (const { family, value } of await choose(isChosen)) {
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

/** Undefined for TCP, which is not asked for: a busy host tracks mostly that. */
function readFlow({ bytes, start, end }: ReceivedMessage): TrackedFlow | undefined {
  const family = familyOf(bytes.readUInt8(start));
  let original: readonly [string, string] | undefined;
  let reply: readonly [string, string] | undefined;
  let mark = 0;
  for (const { id, start: from, end: to } of attributesIn(bytes, start + GENERIC_HEADER, end)) {
    if (id === CTA.original) {
      original = readTuple(bytes, from, to);
      if (original === undefined) return undefined;
    } else if (id === CTA.reply) reply = readTuple(bytes, from, to);
    else if (id === CTA.mark) mark = bytes.readUInt32BE(from);
  }
  if (family === undefined || original === undefined || reply === undefined) return undefined;
  const [source, destination] = original;
  const [answeredBy, answeredTo] = reply;
  return { family, source, destination, answeredBy, answeredTo, mark };
}

function readTuple(bytes: Buffer, from: number, to: number): readonly [string, string] | undefined {
  let source = '';
  let destination = '';
  for (const part of attributesIn(bytes, from, to))
    for (const { id, start, end } of attributesIn(bytes, part.start, part.end)) {
      if (part.id === CTA_TUPLE.protocol) {
        if (id === CTA_PROTO_NUM && bytes.readUInt8(start) === IPPROTO_TCP) return undefined;
      } else if (part.id === CTA_TUPLE.addresses) {
        const address = bytes.toString('hex', start, end);
        if (SOURCES.includes(id)) source = address;
        else destination = address;
      }
    }
  return [source, destination];
}

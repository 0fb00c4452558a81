/** The Ethernet frames by which an IPv6 host asks for a neighbor's hardware address (RFC 4861). */
import { addressBytes, addressText } from '../../native/sockaddr.ts';
import { ALL, assemble, JUMP_IF_EQUAL, LOAD_BYTE, RETURN } from '../bpf.ts';
import { macBytes } from './arp.ts';

const ETH_P_IPV6 = 0x86dd;
const ICMPV6 = 58;
const [SOLICITATION, ADVERTISEMENT] = [135, 136];
/** Offsets in the frame. */
const [NEXT_HEADER, SOURCE, DESTINATION, ICMP, TARGET, OPTIONS] = [20, 22, 38, 54, 62, 78];
/** The option with the sender's hardware address. */
const OPTION_BYTES = 8;

/** Without a source it asks as duplicate address detection does, which forbids the option. */
function question(mac: string, source: string | undefined, target: string): Buffer {
  const frame = Buffer.alloc(OPTIONS + (source === undefined ? 0 : OPTION_BYTES));
  const length = frame.length - ICMP;
  const asked = addressBytes(target);
  // The solicited-node group of the target, and that group's hardware address.
  const group = Buffer.concat([addressBytes('ff02::1:ff00:0').subarray(0, 13), asked.subarray(13)]);
  frame.set([0x33, 0x33, ...group.subarray(12), ...macBytes(mac)]);
  frame.writeUInt16BE(ETH_P_IPV6, 12);
  // Version 6, the payload's length, and the hop limit that proves a sender on the link.
  frame.set([0x60, 0, 0, 0, 0, length, ICMPV6, 255], 14);
  frame.set(group, DESTINATION);
  frame[ICMP] = SOLICITATION;
  frame.set(asked, TARGET);
  if (source !== undefined) {
    frame.set(addressBytes(source), SOURCE);
    frame.set([1, 1, ...macBytes(mac)], OPTIONS);
  }
  // The checksum covers the two addresses, the length, the protocol and the message.
  let sum = length + ICMPV6;
  for (let at = SOURCE; at < frame.length; at += 2) sum += frame.readUInt16BE(at);
  frame.writeUInt16BE(0xffff - (sum % 0xffff), ICMP + 2);
  return frame;
}

export const NEIGHBOR_DISCOVERY = {
  ethertype: ETH_P_IPV6,
  question,
  answerFilter: (): Buffer =>
    assemble([
      [LOAD_BYTE, 0, 0, NEXT_HEADER],
      [JUMP_IF_EQUAL, 0, 3, ICMPV6],
      [LOAD_BYTE, 0, 0, ICMP],
      [JUMP_IF_EQUAL, 0, 1, ADVERTISEMENT],
      [RETURN, 0, 0, ALL],
      [RETURN, 0, 0, 0],
    ]),
  answerer: (frame: Buffer): string | undefined =>
    frame.length < OPTIONS ? undefined : addressText(frame.subarray(TARGET, OPTIONS)),
};

/** ARP as IPv4 duplicate address detection speaks it (RFC 826, RFC 5227): frames, and which of them contest an address. */
import { hostInt, writeHost16 } from '../../native/byte-order.ts';
import { addressBytes, addressText } from '../../native/sockaddr.ts';
import { ALL, assemble, JUMP_IF_EQUAL, LOAD_HALF, LOAD_WORD, RETURN } from '../bpf.ts';

export const AF_PACKET = 17;
const ETH_P_ARP = 0x0806;
const ETHERNET_HEADER = 14;
/** Ethernet header and an ARP packet for Ethernet and IPv4. */
const FRAME_BYTES = ETHERNET_HEADER + 28;
/** Offsets in the frame: sender's hardware and protocol address, target's protocol address. */
const SENDER_MAC = 22;
const SENDER_IP = 28;
const TARGET_IP = 38;
const MAC_BYTES = 6;
/** The offset of the operation, and its value in a reply. */
const [OPERATION, REPLY] = [20, 2];

export const macBytes = (mac: string): Buffer => Buffer.from(mac.replaceAll(':', ''), 'hex');

/** A request for the address that claims nothing, with a sender address of zero (RFC 5227 section 2.1.1). */
export const arpProbe = (mac: string, address: string): Buffer => arpRequest(mac, undefined, address);

/** A request for the sender's own address: whoever knows another hardware address for it learns this one (section 2.3). */
export const arpAnnouncement = (mac: string, address: string): Buffer => arpRequest(mac, address, address);

function arpRequest(mac: string, sender: string | undefined, target: string): Buffer {
  const frame = Buffer.alloc(FRAME_BYTES);
  frame.fill(0xff, 0, MAC_BYTES);
  macBytes(mac).copy(frame, MAC_BYTES);
  frame.writeUInt16BE(ETH_P_ARP, 12);
  // Ethernet, IPv4, their address lengths, request.
  frame.set([0, 1, 8, 0, 6, 4, 0, 1], ETHERNET_HEADER);
  macBytes(mac).copy(frame, SENDER_MAC);
  if (sender !== undefined) frame.set(addressBytes(sender), SENDER_IP);
  frame.set(addressBytes(target), TARGET_IP);
  return frame;
}

/**
 * The hardware address of another host that uses the address (RFC 5227 section 2.4); undefined for a frame that does not contest
 * it. Another host's probe counts only while we are `probing` for an address that we do not use yet (section 2.1.1).
 */
export function contender(frame: Buffer, mac: string, address: string, probing: boolean): string | undefined {
  if (frame.length < FRAME_BYTES || frame.readUInt16BE(12) !== ETH_P_ARP) return undefined;
  const sender = frame.subarray(SENDER_MAC, SENDER_MAC + MAC_BYTES);
  if (sender.equals(macBytes(mac))) return undefined;
  const claimed = addressBytes(address);
  const holds = frame.subarray(SENDER_IP, SENDER_IP + 4).equals(claimed);
  const probes =
    frame.readUInt32BE(SENDER_IP) === 0 && frame.subarray(TARGET_IP, TARGET_IP + 4).equals(claimed);
  return holds || (probing && probes) ? sender.toString('hex').replace(/..(?!$)/g, '$&:') : undefined;
}

/** Lets through what `contender` may be about: a busy network's other ARP wakes nobody. */
export function contenderFilter(address: string): Buffer {
  const ip = Buffer.from(addressBytes(address)).readUInt32BE(0);
  return assemble([
    [LOAD_WORD, 0, 0, SENDER_IP],
    [JUMP_IF_EQUAL, 3, 0, ip],
    [JUMP_IF_EQUAL, 0, 3, 0],
    [LOAD_WORD, 0, 0, TARGET_IP],
    [JUMP_IF_EQUAL, 0, 1, ip],
    [RETURN, 0, 0, ALL],
    [RETURN, 0, 0, 0],
  ]);
}

/** Asks for a neighbor's hardware address. */
export const ARP = {
  ethertype: ETH_P_ARP,
  question: arpRequest,
  answerFilter: (): Buffer =>
    assemble([
      [LOAD_HALF, 0, 0, OPERATION],
      [JUMP_IF_EQUAL, 0, 1, REPLY],
      [RETURN, 0, 0, ALL],
      [RETURN, 0, 0, 0],
    ]),
  answerer: (frame: Buffer): string | undefined =>
    frame.length < FRAME_BYTES ? undefined : addressText(frame.subarray(SENDER_IP, SENDER_IP + 4)),
};

/** struct sockaddr_ll: family, protocol (big-endian), interface index. */
export function packetAddress(linkIndex: number, ethertype = ETH_P_ARP): Buffer {
  const address = Buffer.alloc(20);
  writeHost16(address, AF_PACKET, 0);
  address.writeUInt16BE(ethertype, 2);
  hostInt(linkIndex).copy(address, 4);
  return address;
}

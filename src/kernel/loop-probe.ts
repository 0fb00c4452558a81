/** Finds a routing loop: a datagram that this host sends to its router comes back. */
import { randomBytes } from 'node:crypto';
import { isIPv6 } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadAddon, systemCall } from '../native/addon.ts';
import { hostInt } from '../native/byte-order.ts';
import { AF_INET, AF_INET6, encodeSockaddr } from '../native/sockaddr.ts';
import { ALL, assemble, JUMP_IF_EQUAL, LOAD_WORD, RETURN } from './bpf.ts';
import { MSG_DONTWAIT } from './netlink/socket.ts';
import { AF_PACKET, packetAddress } from './rt/arp.ts';

const SOCK_DGRAM = 2;
const SO_MARK = [1, 36] as const;
/** The first port of traceroute, where no server listens. */
const PORT = 33_434;
/** The probe passes a switch and a router in both directions, and expires soon behind them. */
const HOPS = 4;
/** A router of the site answers ARP and returns the probe within this time. */
const WAIT_MS = 300;
const UDP_HEADER = 8;
/** SKF_AD_OFF + SKF_AD_PKTTYPE, and the type of a frame that is addressed to this host. */
const [PACKET_TYPE, PACKET_HOST] = [0xffff_f004, 0];

const FAMILIES = {
  ipv4: { domain: AF_INET, ethertype: 0x0800, header: 20, hopLimit: [0, 2] },
  ipv6: { domain: AF_INET6, ethertype: 0x86dd, header: 40, hopLimit: [41, 16] },
} as const;

export interface LoopProbe {
  readonly address: string;
  /** The interface by which the route to the address leaves. */
  readonly linkIndex: number;
  /** Keeps the probe from being captured. */
  readonly mark: number;
}

/** Needs CAP_NET_RAW: only a packet socket sees the probe return, since the kernel drops a packet from one of its own addresses. */
export async function comesBack({ address, linkIndex, mark }: LoopProbe): Promise<boolean> {
  const addon = loadAddon();
  const { domain, ethertype, header, hopLimit } = FAMILIES[isIPv6(address) ? 'ipv6' : 'ipv4'];
  const nonce = randomBytes(4);
  const opened: number[] = [];
  const open = (family: number): number => {
    const fd = systemCall('socket', addon.socket(family, SOCK_DGRAM, 0));
    opened.push(fd);
    return fd;
  };
  try {
    const listener = open(AF_PACKET);
    const filter = assemble([
      [LOAD_WORD, 0, 0, PACKET_TYPE],
      [JUMP_IF_EQUAL, 0, 3, PACKET_HOST],
      [LOAD_WORD, 0, 0, header + UDP_HEADER],
      [JUMP_IF_EQUAL, 0, 1, nonce.readUInt32BE()],
      [RETURN, 0, 0, ALL],
      [RETURN, 0, 0, 0],
    ]);
    systemCall('SO_ATTACH_FILTER', addon.attachFilter(listener, filter));
    systemCall('bind', addon.bind(listener, packetAddress(linkIndex, ethertype)));
    const sender = open(domain);
    systemCall('SO_MARK', addon.setsockopt(sender, ...SO_MARK, hostInt(mark)));
    systemCall('setsockopt', addon.setsockopt(sender, hopLimit[0], hopLimit[1], hostInt(HOPS)));
    // A probe that the host's firewall or routing refuses cannot loop.
    if (addon.connect(sender, encodeSockaddr(address, PORT)) < 0) return false;
    if (addon.send(sender, nonce, MSG_DONTWAIT) < 0) return false;
    await sleep(WAIT_MS);
    return addon.recv(listener, Buffer.alloc(1), MSG_DONTWAIT) > 0;
  } finally {
    for (const fd of opened) addon.close(fd);
  }
}

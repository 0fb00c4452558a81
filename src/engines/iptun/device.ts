/** TUN devices. They live as long as their descriptors: a dead agent leaves none behind, and its marked packets go directly. */
import type { Link, Rtnetlink } from '../../kernel/contract.ts';
import { type NativeAddon, systemCall } from '../../native/addon.ts';

/** linux/if_tun.h */
const IFF_VNET_HDR = 0x4000;

/**
 * The IPv4 dummy address (RFC 7600 4.8). The kernel takes a packet's source for spoofed on a device that has no address, also where
 * `rp_filter` is only loose, as distributions set it.
 */
export const DUMMY_ADDRESS = '192.0.0.8/32';
/** RT_SCOPE_HOST (linux/rtnetlink.h): never chosen for what leaves this host. */
const SCOPE_HOST = 254;

export interface HeldDevice {
  readonly peerId: string;
  readonly name: string;
  readonly index: number;
  readonly fd: number;
  /** Of this opening, for the native side to tell it from an earlier one. */
  readonly token: number;
  /** The kernel takes several UDP packets in one write (Linux 6.2). */
  readonly udpFrames: boolean;
}

export const aliasOf = (peerId: string): string => `arctic:tunnel:${peerId}`;

/** False for a device that is gone, renamed or enslaved. It has to be made anew. */
export const isIntact = (link: Link | undefined, name: string): link is Link =>
  link?.name === name && link.masterIndex === undefined;

/** Also repairs a device that another program has changed. */
export async function setUpDevice(
  rt: Pick<Rtnetlink, 'setLink' | 'addAddress'>,
  index: number,
  { peerId, mtu }: { readonly peerId: string; readonly mtu: number },
): Promise<void> {
  await rt.setLink(index, { alias: aliasOf(peerId), mtu, up: true });
  await rt.addAddress(index, DUMMY_ADDRESS, undefined, SCOPE_HOST);
}

/** Makes the device, with offloads, an alias that names the peer, and the MTU; leaves it up. Throws SystemCallError or KernelError. */
export async function openDevice(
  addon: NativeAddon,
  rt: Pick<Rtnetlink, 'setLink' | 'deleteLink' | 'addAddress'>,
  wanted: {
    readonly name: string;
    readonly peerId: string;
    readonly mtu: number;
    readonly token: number;
  },
): Promise<HeldDevice> {
  const fd = systemCall('TUNSETIFF', addon.openTun(wanted.name, IFF_VNET_HDR), wanted.name);
  try {
    const udpFrames = systemCall('TUNSETOFFLOAD', addon.tunnelPrepareTun(fd), wanted.name) === 1;
    const index = systemCall('if_nametoindex', addon.interfaceIndex(wanted.name), wanted.name);
    await setUpDevice(rt, index, wanted);
    return { peerId: wanted.peerId, name: wanted.name, index, fd, token: wanted.token, udpFrames };
  } catch (error) {
    addon.close(fd);
    throw error;
  }
}

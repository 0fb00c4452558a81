/** Asks addresses of a LAN for their hardware address, by ARP or neighbor discovery. Every host answers that, whatever its firewall says. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type NativeAddon, systemCall } from '../native/addon.ts';
import type { LanProbe } from './contract.ts';
import { MSG_DONTWAIT } from './netlink/socket.ts';
import { AF_PACKET, ARP, packetAddress } from './rt/arp.ts';
import { NEIGHBOR_DISCOVERY } from './rt/neighbor-discovery.ts';

const SOCK_RAW = 3;
/** A host on a wire answers within a millisecond, and one on Wi-Fi within a few beacons. */
const WAIT_MS = 300;
const FRAME_BYTES = 128;
/** Bounds the work during a flood of answers. */
const MAX_FRAMES = 256;

export async function probeLan(
  addon: NativeAddon,
  netnsPath: string | undefined,
  { linkIndex, mac, source, targets }: LanProbe,
): Promise<readonly string[]> {
  const protocol = targets[0]?.includes(':') ? NEIGHBOR_DISCOVERY : ARP;
  const fd = systemCall(
    'socket',
    netnsPath === undefined
      ? addon.socket(AF_PACKET, SOCK_RAW, 0)
      : addon.socketInNamespace(netnsPath, AF_PACKET, SOCK_RAW, 0),
  );
  try {
    systemCall('filter', addon.attachFilter(fd, protocol.answerFilter()));
    systemCall('bind', addon.bind(fd, packetAddress(linkIndex, protocol.ethertype)));
    // A device that is down refuses the frames, and then nobody answers.
    for (const target of targets) addon.send(fd, protocol.question(mac, source, target), MSG_DONTWAIT);
    await sleep(WAIT_MS);
    const answered = new Set<string>();
    const frame = Buffer.alloc(FRAME_BYTES);
    for (let count = 0; count < MAX_FRAMES; count += 1) {
      const length = addon.recv(fd, frame, MSG_DONTWAIT);
      if (length < 0) break;
      const address = protocol.answerer(frame.subarray(0, length));
      if (address !== undefined) answered.add(address);
    }
    return targets.filter((target) => answered.has(target));
  } finally {
    addon.close(fd);
  }
}

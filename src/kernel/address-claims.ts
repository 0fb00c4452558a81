import { type NativeAddon, READABLE, SystemCallError, systemCall } from '../native/addon.ts';
import { atOnce, inSlices, pauseIfDue, type Work } from '../scheduling/slices.ts';
import type { AddressClaim, AddressClaims, AddressConflict, ClaimRefusal } from './contract.ts';
import { MSG_DONTWAIT } from './netlink/socket.ts';
import { AF_PACKET, arpAnnouncement, arpProbe, contender, contenderFilter, packetAddress } from './rt/arp.ts';

/** RFC 5227 section 1.1: PROBE_NUM, and PROBE_MIN as the time between two probes. */
const PROBES = 3;
const PROBE_MS = 1_000;
/** How long answers to the last one are waited for (ANNOUNCE_WAIT). */
const WAIT_MS = 2_000;
/** ANNOUNCE_NUM and ANNOUNCE_INTERVAL. */
const ANNOUNCEMENTS = 2;
const ANNOUNCE_MS = 2_000;
/** From finding another host to asking whether it is still there. */
const ASK_AGAIN_MS = 30_000;
const SOCK_RAW = 3;
const SOCK_NONBLOCK = 0o4000;
const FRAME_BYTES = 64;

export interface AddressClaimsOptions {
  readonly addon: NativeAddon;
  readonly netnsPath: string | undefined;
  /** A conflict was found or is over. */
  readonly onChange: () => void;
}

interface Held {
  conflict: AddressConflict | undefined;
  end(): void;
}

/** Asks the networks of claimed IPv4 addresses who else has them, and listens from then on. */
export function createAddressClaims({ addon, netnsPath, onChange }: AddressClaimsOptions): AddressClaims & {
  stop(): void;
} {
  const held = new Map<string, Held>();
  let own: ReadonlySet<string> = new Set();

  function begin(claim: AddressClaim, inUse: boolean): Held {
    const { linkIndex, mac, address } = claim;
    const subject = `ARP for ${address} on device ${linkIndex}`;
    const fd = systemCall(
      'socket',
      netnsPath === undefined
        ? addon.socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK, 0)
        : addon.socketInNamespace(netnsPath, AF_PACKET, SOCK_RAW | SOCK_NONBLOCK, 0),
      subject,
    );
    const buffer = Buffer.alloc(FRAME_BYTES);
    let slot = -1;
    let timer: NodeJS.Timeout | undefined;
    /** The address is ours to keep: it was in use already, or a round of probes got no answer. */
    let settled = inUse;
    /** A round is running for an address that is off the interface. While it is on, the kernel answers others' probes. */
    let probing = false;

    function tell(conflict: AddressConflict | undefined): void {
      if (one.conflict?.mac === conflict?.mac) return;
      one.conflict = conflict;
      onChange();
    }

    function onReady(): void {
      for (;;) {
        const length = addon.recv(fd, buffer, MSG_DONTWAIT);
        // ENETDOWN is told once when the device goes down; it may come up again.
        if (length < 0) return;
        const other = contender(buffer.subarray(0, length), mac, address, probing);
        if (other === undefined || own.has(other)) continue;
        probing = false;
        tell({ ...claim, other, before: !settled });
        schedule(ASK_AGAIN_MS, () => ask(PROBES));
      }
    }

    function schedule(ms: number, work: () => void): void {
      clearTimeout(timer);
      const due = setTimeout(async () => {
        // The timers of all claims come due together.
        await pauseIfDue();
        if (timer === due) work();
      }, ms);
      timer = due.unref();
    }

    /** A round of probes; one that nobody answers ends a conflict. */
    function ask(left: number): void {
      probing = one.conflict?.before === true;
      // A device that is down yet takes none: the next may find it up.
      addon.send(fd, arpProbe(mac, address), MSG_DONTWAIT);
      if (left > 1) schedule(PROBE_MS, () => ask(left - 1));
      else
        schedule(WAIT_MS, () => {
          probing = false;
          settled = true;
          tell(undefined);
          announce(ANNOUNCEMENTS);
        });
    }

    /** Neighbours may still know the address by the hardware address of the interface's parent, or of another host. */
    function announce(left: number): void {
      addon.send(fd, arpAnnouncement(mac, address), MSG_DONTWAIT);
      if (left > 1) schedule(ANNOUNCE_MS, () => announce(left - 1));
    }

    const one: Held = {
      conflict: undefined,
      end() {
        clearTimeout(timer);
        timer = undefined;
        if (slot >= 0) addon.pollStop(slot);
        addon.close(fd);
      },
    };
    try {
      systemCall('filter', addon.attachFilter(fd, contenderFilter(address)), subject);
      systemCall('bind', addon.bind(fd, packetAddress(linkIndex)), subject);
      slot = systemCall('poll', addon.pollStart(fd, READABLE, onReady), subject);
    } catch (error) {
      one.end();
      throw error;
    }
    ask(PROBES);
    return one;
  }

  function* hold(
    claims: readonly AddressClaim[],
    inUse?: ReadonlySet<string>,
  ): Work<readonly ClaimRefusal[]> {
    const refusals: ClaimRefusal[] = [];
    const wanted = new Map(claims.map((claim) => [JSON.stringify(claim), claim]));
    for (const [key, one] of held) {
      if (wanted.has(key)) continue;
      held.delete(key);
      one.end();
      // Closing a packet socket waits for the kernel.
      yield;
    }
    for (const [key, claim] of wanted) {
      if (held.has(key)) continue;
      try {
        held.set(key, begin(claim, inUse?.has(claim.address) === true));
      } catch (error) {
        if (!(error instanceof SystemCallError)) throw error;
        refusals.push({ ...claim, call: error.syscall, code: error.code });
      }
      yield;
    }
    return refusals;
  }

  return {
    hold: async (claims, macs, inUse) => {
      own = macs;
      const refusals = await inSlices(hold(claims, inUse));
      return { conflicts: [...held.values()].flatMap(({ conflict }) => conflict ?? []), refusals };
    },
    stop: () => void atOnce(hold([])),
  };
}

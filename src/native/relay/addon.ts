/** The typed loader of the native relay (`build/Release/arctic_relay.node`), a binary of its own beside the add-on. */
import { type LineAtlas, loadBinary } from '../addon.ts';

/** Numbers are n >= 0 or -errno. */
export interface RelayAddon {
  /** An empty atlas, for a relay and a tunnel to share. */
  relayAtlas(): LineAtlas;
  /** Starts a relay; answers its slot. */
  relayStart(threads: number, atlas?: LineAtlas): number;
  /** Binds a packet queue of the kernel (NFQUEUE); answers its descriptor. */
  relayBindQueue(number: number): number;
  /** Binds the queue that shows which trial SYNs have passed this host's firewall. */
  relayListenTrials(slot: number, queue: number): number;
  /** Names the descriptor of a peer's tunnel device, or -1 before it is closed. */
  relaySetDevice(slot: number, peerId: string, fd: number): number;
  /** Readable when there are events. Owned by the relay: poll it, do not close it. */
  relayEventFd(slot: number): number;
  /** One `RelayCommand` of src/engines/tproxy. Throws TypeError for a malformed one. */
  relayCommand(slot: number, command: object): number;
  /** The `RelayEvent`s since the last call, as a JSON array. The caller owns the descriptors in them. */
  relayEvents(slot: number): string;
  /** The counters that have changed since the last call, as a `RelayReading` in JSON. */
  relayStats(slot: number): string;
  /** The payload since the last call, as `UsageRow[]` of src/engines/contract.ts. */
  relayTakeUsage(slot: number): string;
  /** Enters the service of this mark with a flow of a line test; answers the caller's socket. */
  relayOpenTestFlow(slot: number, mark: number): number;
  /** Takes a copy of a connection to the API's port as a link. `head` has been read from it, and is at most a HELLO. */
  relayAcceptLink(slot: number, fd: number, head: Uint8Array): number;
  /** The `ServiceClient` for which the relay has dialed an accepted connection, as JSON, or `null`. `destination` is a sockaddr. */
  relayClientOf(slot: number, fd: number, destination: Uint8Array): string;
  /** Keeps the carrier listeners open when the relay stops accepting. */
  relayHoldListeners(slot: number): number;
  /** Joins the threads; answers a parcel with the resumable flows, or -ENOENT if there are none. `relayStop` still follows. */
  relayHandOver(slot: number): number;
  /** The carrier listeners of a parcel, a JSON array of descriptors. Comes before `relayInherit`. The caller owns them. */
  relayTakeListeners(parcel: number): string;
  /** Takes the flows out of a parcel. */
  relayInherit(slot: number, parcel: number): number;
  /** Continues those flows under the configuration of now. */
  relayAdopt(slot: number): number;
  /** Joins the threads and closes their descriptors. */
  relayStop(slot: number): number;
}

/** Throws as `loadBinary`. `path` is for a build somewhere else, such as one with a sanitizer. */
export const loadRelayAddon = (path?: string): RelayAddon =>
  loadBinary('arctic_relay.node', path) as RelayAddon;

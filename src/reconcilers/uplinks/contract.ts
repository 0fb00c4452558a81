import type { Uplink } from '../../vocabulary/net/uplinks.ts';
import type { UplinkFault } from '../../vocabulary/reasons/uplink.ts';

/** A declared uplink of this host, as the kernel shows it. Only the engines can tell whether packets arrive. */
export interface UplinkState extends Uplink {
  /** Why it cannot be used, such as `wan1 has no carrier`; null if it can. */
  readonly fault: UplinkFault | null;
  /** The best address of each family that it can send, IPv4 first. */
  readonly addresses: readonly string[];
  /** Its gateways. A link-local one has the interface as its zone. */
  readonly routers?: readonly string[];
}

/** The uplinks of this host, once their routing is in place. */
export interface OwnUplinks {
  readonly uplinks: readonly UplinkState[];
  /** The host's own addresses, and its routes to single networks as far as they decide whether a packet takes an uplink. */
  readonly networks: readonly { readonly cidr: string; readonly byUplink: boolean }[];
}

export const NO_UPLINKS: OwnUplinks = { uplinks: [], networks: [] };

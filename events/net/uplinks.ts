/** An uplink is one of a host's ways to the internet. A path leads from an uplink of this host to an uplink of a peer. */

/** Active and standby ones together (`kMostUplinks` of src/native/path/number.h). */
export const MOST_UPLINKS = 4;

export interface Uplink {
  /** From 1: the active ones in their declared order, and then the standbys. */
  readonly number: number;
  /** As declared: `wan1`, or `eth0@192.0.2.1` for one gateway on an interface. */
  readonly name: string;
  readonly device: string;
  readonly gateway?: string;
  readonly standby: boolean;
}

interface Declared {
  readonly uplinks?: readonly string[] | undefined;
  readonly standby_uplinks?: readonly string[] | undefined;
}

export function uplinksOf({ uplinks = [], standby_uplinks = [] }: Declared): Uplink[] {
  return [...uplinks, ...standby_uplinks].slice(0, MOST_UPLINKS).map((name, at) => {
    const [device = name, gateway] = name.split('@');
    return { number: at + 1, name, device, ...(gateway && { gateway }), standby: at >= uplinks.length };
  });
}

/** Uplink 0 is the routing of a host that has declared none. So two such hosts have only path 0. */
export const pathNumber = (own: number, theirs: number): number => (own << 4) | theirs;
export const endsOfPath = (number: number) => ({ own: number >> 4, theirs: number & 15 });

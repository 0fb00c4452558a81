/**
 * Keeps the gap table in the kernel while connections need it. A descriptor owns the table, so the table ends with the connections
 * that are stored beside it. Without the owner flag it outlives a stop, as the other tables do, until the next start or a cleanup.
 */
import type { Kernel, NftTable } from '../kernel/contract.ts';
import { holdTable } from '../kernel/nft/held-table.ts';
import { type NativeAddon, systemCall } from '../native/addon.ts';
import { readHostInt32 } from '../native/byte-order.ts';
import { UNDER_WAY_MS } from '../reconcilers/nftables/swap.ts';
import { compileGap, GAP_TABLE } from '../rules/capture/gap.ts';
import { TABLE } from '../rules/capture/table.ts';

export interface GapKeeperOptions {
  /** The descriptor that owns the table of the previous agent. */
  readonly inherited: number | undefined;
  readonly firewallOwner: boolean;
}

export interface GapKeeperDeps {
  readonly addon: NativeAddon;
  readonly kernel: Pick<Kernel, 'nft' | 'features'>;
  readonly hold: typeof holdGapTable;
  readonly pause: (ms: number) => Promise<void>;
}

/**
 * Moves a descriptor into the queue of a new Unix socket, whose closing then closes it. SELinux lets systemd hold a Unix socket, but no
 * netfilter socket.
 */
function enclose(addon: NativeAddon, fd: number): number {
  const ends = Buffer.alloc(8);
  try {
    systemCall('socketpair', addon.socketPair(ends));
    const [sender, holder] = [readHostInt32(ends, 0), readHostInt32(ends, 4)];
    const sent = addon.sendDescriptor(sender, Buffer.alloc(1), 0, fd);
    addon.close(sender);
    if (sent < 0) addon.close(holder);
    systemCall('sendmsg', sent);
    return holder;
  } finally {
    addon.close(fd);
  }
}

/** Gives the descriptor that owns the table. */
export const holdGapTable = async (addon: NativeAddon, table: NftTable): Promise<number> =>
  enclose(addon, await holdTable(addon, table));

export function createGapKeeper(options: GapKeeperOptions, { addon, kernel, hold, pause }: GapKeeperDeps) {
  let owner = options.inherited;

  const has = async (wanted: { readonly family: string; readonly name: string }): Promise<boolean> =>
    (await kernel.nft.listTables()).some(
      ({ family, name }) => family === wanted.family && name === wanted.name,
    );

  return {
    exists: (): Promise<boolean> => has(GAP_TABLE),

    /** Afterwards the main table may go. A host without that table has no connection that needs this one. */
    async open(): Promise<void> {
      if ((await has(GAP_TABLE)) || !(await has(TABLE))) return;
      const { nftOwner, ctLabels } = await kernel.features();
      const table = compileGap(ctLabels);
      if (options.firewallOwner && nftOwner) owner = await hold(addon, table);
      else await kernel.nft.replaceTable(table);
      await pause(UNDER_WAY_MS);
    },

    /** The descriptor that owns the table, if one does. */
    owner: (): number | undefined => owner,

    /** Removes the table, unless another process has a copy of its descriptor. */
    async close(): Promise<void> {
      const closing = owner;
      owner = undefined;
      if (closing !== undefined) addon.close(closing);
      else if (await has(GAP_TABLE)) await kernel.nft.deleteTable(GAP_TABLE.family, GAP_TABLE.name);
    },
  };
}

import type { NativeAddon } from '../../native/addon.ts';
import type { NftTable } from '../contract.ts';
import { openNetlinkSocket } from '../netlink/socket.ts';
import { NETLINK_NETFILTER } from './schema.ts';
import { Transaction } from './transaction.ts';

/**
 * Creates a table that a new netlink socket owns, and answers that socket's descriptor. The kernel removes the table when the last
 * copy of the descriptor closes, in whichever process. Throws KernelError.
 */
export async function holdTable(addon: NativeAddon, table: NftTable): Promise<number> {
  const socket = openNetlinkSocket(addon, { protocol: NETLINK_NETFILTER });
  try {
    const transaction = new Transaction(table.family, table.name);
    transaction.addTable({ owned: true });
    transaction.addContents(table);
    await socket.request(transaction.encode({ generation: undefined, acknowledge: 'last' }));
    return socket.fd;
  } catch (error) {
    await socket.close();
    throw error;
  }
}

/**
 * Tells Arctic's routing rules and routes from those of other programs.
 *
 * systemd-networkd deletes all foreign rules and routes whenever it configures a link, except those with the protocol `kernel`. So a
 * running agent uses that protocol, and knows its own by their marks and tables. An agent of 1.x leaves its rules with Arctic's protocol.
 */

import type { PolicyRule, Route } from '../kernel/contract.ts';
import { ARCTIC_PROTOCOL, KERNEL_PROTOCOL } from '../kernel/rt/schema.ts';
import { LOCAL_DELIVERY, MARK } from '../rules/state.ts';

const isOwnMark = (mark = 0): boolean => (mark & MARK.ours) >>> 0 === MARK.service;
/** Every other table has the number of a mark. */
const isOwnTable = (table: number): boolean => table === LOCAL_DELIVERY.table || isOwnMark(table);

export const isOwnRoute = ({ protocol, table }: Route): boolean =>
  protocol === ARCTIC_PROTOCOL || (protocol === KERNEL_PROTOCOL && isOwnTable(table));

export const isOwnRule = ({ protocol, table, fwmark }: PolicyRule): boolean =>
  protocol === ARCTIC_PROTOCOL ||
  (protocol === KERNEL_PROTOCOL && (table === 0 ? isOwnMark(fwmark) : isOwnTable(table)));

/** An agent of 1.x has left it. It works, and is replaced by one that no network manager deletes. */
export const isReleased = ({ protocol }: PolicyRule | Route): boolean => protocol === ARCTIC_PROTOCOL;

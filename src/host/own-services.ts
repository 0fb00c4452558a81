/**
 * Decides whether a client of a service may reach a port of the exit itself. The exit dials such a port over loopback, which
 * firewalls trust. So the host's rules are evaluated for the client's own SYN, arriving on the interface that leads to the entry.
 */
import type { Clock } from '../../events/clock.ts';
import type { OwnServices } from '../engines/tproxy/contract.ts';
import type { Kernel, NftTable } from '../kernel/contract.ts';
import { listForeignTables } from '../kernel/nft/foreign.ts';
import { isIpv6 } from '../kernel/rule-walk/syn.ts';
import { findObstacle } from '../kernel/rule-walk/walk.ts';

/** Dynamic sets, iptables-legacy and interfaces change without a new generation of the ruleset. */
const REREAD_MS = 5_000;

export function createOwnServices(deps: {
  readonly kernel: Pick<Kernel, 'nft' | 'rt'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** The tables of iptables-legacy that are in use, such as `ip filter`. */
  readonly legacyTables: () => readonly string[];
}): OwnServices {
  const { kernel, clock } = deps;
  let last:
    | { readonly generation: number; readonly at: number; readonly host: ReturnType<typeof read> }
    | undefined;

  async function read() {
    const tables: NftTable[] = [];
    for (const { family, name } of await listForeignTables(kernel.nft)) {
      const { table } = await kernel.nft.readTable(family, name);
      if (table !== undefined) tables.push(table);
    }
    return { tables, legacy: deps.legacyTables(), links: await kernel.rt.links() };
  }

  return async ({ client, destination, entryAddress }) => {
    const generation = await kernel.nft.generation();
    if (last?.generation !== generation || clock.monotonic() - last.at >= REREAD_MS)
      last = { generation, at: clock.monotonic(), host: read() };
    const { tables, legacy, links } = await last.host;
    const route = entryAddress === undefined ? undefined : await kernel.rt.routeTo(entryAddress);
    const syn = { client, destination, arrival: links.find(({ index }) => index === route?.oif) };
    const family = isIpv6(syn) ? 'ip6' : 'ip';
    const unread = legacy.find((table) => table === `${family} filter` || table === `${family} raw`);
    return (
      findObstacle(tables, syn) ??
      (unread === undefined ? undefined : { verdict: 'unknown', chain: `iptables-legacy, ${unread}` })
    );
  };
}

/** Reads the rules of other programs, for the exit and for doctor. */

import { type Kernel, KernelError, type NftTable } from '../../kernel/contract.ts';
import { listForeignTables } from '../../kernel/nft/foreign.ts';
import { addressBits } from '../../kernel/rule-walk/bits.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import { addressOf } from '../../reconcilers/network/addresses.ts';
import type { Clock } from '../../vocabulary/clock.ts';

/** Interfaces, queues and iptables-legacy change without a new generation of the ruleset. */
const REREAD_MS = 1_000;
/** Judgements that other programs' commits may spoil before the reader gives up. */
const ATTEMPTS = 10;

export interface FirewallDeps {
  readonly kernel: Pick<Kernel, 'nft' | 'rt' | 'otherFilters'>;
  readonly clock: Pick<Clock, 'monotonic'>;
}

/** Runs a pure judgement on the host as it is now. */
export type Firewall = <T>(judge: (host: Host) => T) => Promise<T>;

/** Callers share one reading while the key stays the same. A failure is not kept. */
function keptBy<T>(read: () => Promise<T>): (key: string) => Promise<T> {
  let last: { readonly key: string; readonly value: Promise<T> } | undefined;
  return (key) => {
    if (last?.key !== key) {
      last = { key, value: read() };
      last.value.catch(() => {
        last = undefined;
      });
    }
    return last.value;
  };
}

/** `elements`: list the sets too, which only a judgement about whole networks needs. */
export function createFirewallReader(
  options: { readonly elements: boolean },
  { kernel, clock }: FirewallDeps,
): Firewall {
  const tablesAt = keptBy(async () => {
    const tables: NftTable[] = [];
    for (const { family, name } of await listForeignTables(kernel.nft)) {
      const { table } = await kernel.nft.readTable(family, name, options);
      if (table !== undefined) tables.push(table);
    }
    return tables;
  });
  const restAt = keptBy(async () => ({
    ...(await kernel.otherFilters()),
    links: await kernel.rt.links(),
    addresses: (await kernel.rt.addresses()).map((one) => ({
      ...one,
      bits: addressBits(addressOf(one.cidr)),
    })),
  }));

  /** Repeats the judgement until the kernel has answered each of its lookups. */
  async function withElements<T>(facts: Omit<Host, 'element'>, judge: (host: Host) => T): Promise<T> {
    const answers = new Map<string, ReturnType<Host['element']>>();
    for (;;) {
      const open = new Map<string, Parameters<Host['element']>>();
      const element: Host['element'] = (table, set, key) => {
        const question = JSON.stringify([table.family, table.name, set, key]);
        if (answers.has(question)) return answers.get(question);
        open.set(question, [table, set, key]);
        return 'unknown';
      };
      const result = judge({ ...facts, element });
      if (open.size === 0) return result;
      for (const [question, lookup] of open) answers.set(question, await kernel.nft.findElement(...lookup));
    }
  }

  return async (judge) => {
    for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
      const generation = await kernel.nft.generation();
      const tables = await tablesAt(`${generation}`);
      const { legacy, ...rest } = await restAt(`${generation} ${Math.floor(clock.monotonic() / REREAD_MS)}`);
      const result = await withElements({ ...rest, tables: [...tables, ...legacy] }, judge);
      // A set that was replaced meanwhile has answered as an empty one.
      if (await kernel.nft.isOursSince(generation)) return result;
    }
    throw new KernelError(
      'EAGAIN',
      11,
      'read the firewall',
      `the ruleset changed during each of ${ATTEMPTS} reads`,
    );
  };
}

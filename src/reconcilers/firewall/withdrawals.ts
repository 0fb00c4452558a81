/** Looks for flows that the access rules deny, each time the kernel has got other rules. */
import type { DesiredAccess, DesiredFirewall } from '../../../projections/desired/contract.ts';
import type { Kernel } from '../../kernel/contract.ts';
import { GUARD_TABLE } from '../../rules/guard/table.ts';
import type { TableStep } from '../nftables/difference.ts';
import { createSweeps } from '../sweeps.ts';
import { type HostAddresses, readHostAddresses } from './flow-verdicts.ts';
import { endWithdrawnFlows } from './withdrawn-flows.ts';

export function createWithdrawals(kernel: Pick<Kernel, 'nft' | 'rt' | 'flows'>) {
  const sweeps = createSweeps();
  let swept: string | undefined;
  let known: { readonly own: string; readonly addresses: HostAddresses } | undefined;

  const addressesFor = (access: DesiredAccess) => readHostAddresses(kernel, access);

  return {
    /** Gives those with which the exits see this host's own programs. Without rules it reads nothing. */
    async readAddresses({ access }: DesiredFirewall): Promise<readonly string[] | undefined> {
      known = access && { own: access.own.join(), addresses: await addressesFor(access) };
      return known?.addresses.shown;
    },
    lacksAddresses: ({ access }: DesiredFirewall): boolean => access?.own.join() !== known?.own,

    /** The kernel holds `desired`, after these steps. A flow may have begun while its table was missing or being replaced. */
    follow(desired: DesiredFirewall, steps: readonly TableStep[]): void {
      const { access } = desired;
      const rules = JSON.stringify(access);
      const wasOpen = steps.some(({ kind, table }) => kind !== 'change' && table.name === GUARD_TABLE.name);
      if (access !== undefined && (wasOpen || rules !== swept))
        sweeps.start(async () => endWithdrawnFlows(kernel, desired, await addressesFor(access)));
      swept = rules;
    },
    /** The rules must be repaired even where no sweep succeeds. */
    repeatFailed: (): Promise<void> => sweeps.repeatFailed().catch(() => undefined),
    finished: sweeps.finished,
  };
}

import { setImmediate as turn } from 'node:timers/promises';
import type { KernelNotice } from '../kernel/contract.ts';
import type { Difference } from './contract.ts';
import type { Culprit } from './journal.ts';

/** The items that firewall/difference.ts and network/arp-answers.ts report. Any other item has no known author. */
const NFTABLES_ITEM = /^(table|chain|map|element|route \d+ of|interface \S+ of) /;
const UNKNOWN: Culprit = { pid: undefined, program: undefined };

/** The facts that two authors have in common. */
function common(a: Culprit | undefined, b: Culprit | undefined): Culprit | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return a.program === b.program ? { program: a.program, pid: a.pid === b.pid ? a.pid : undefined } : UNKNOWN;
}

/**
 * Attributes drift to a program. The kernel names the author of each nftables transaction and of no other change. A program is
 * therefore named only if every difference is in nftables and no other program has committed since the previous pass.
 */
export class Culprits {
  #beforePass: Culprit | undefined;
  /** A commit during a pass may explain the findings of this pass or of the next. */
  #sincePass: Culprit | undefined;

  note({ subsystem, pid, program, overrun }: KernelNotice): void {
    if (subsystem === 'nftables')
      this.#sincePass = common(this.#sincePass, overrun ? UNKNOWN : { pid, program });
  }

  beginPass(): void {
    this.#beforePass = this.#sincePass;
    this.#sincePass = undefined;
  }

  async of(differences: readonly Difference[]): Promise<Culprit | undefined> {
    if (!differences.every(({ item }) => NFTABLES_ITEM.test(item))) return undefined;
    // The pass may have observed a commit whose notice is still in the socket.
    await turn();
    return common(this.#beforePass, this.#sincePass);
  }
}

/** The checks that the peers, sites and services of a file share. */
import { emptyViews, NO_HOST, planContext, withJoining } from '../../src/commands/plan.ts';
import { transactionOn } from '../../src/commands/staged-views.ts';
import { ArcticError } from '../../src/vocabulary/errors.ts';
import type { Range } from './diagnostic.ts';
import type { PeerSpec } from './spec.ts';

/** Collects faults; answers undefined, so that a check can refuse and end in one line. A costly message is a function. */
export type Refuse = (at: Range, message: string | (() => string)) => undefined;

/** Refuses the second of two that share a key. */
export function refuseTwice(
  seen: Map<string, string>,
  key: string,
  holder: string,
  at: Range,
  message: (first: string) => string,
  refuse: Refuse,
): void {
  const first = seen.get(key);
  if (first === undefined || key === '') seen.set(key, holder);
  else refuse(at, message(first));
}

/** The places of an entry's values, by the fields of a refusal. */
type Places = (field: string) => Range | undefined;

/** A remedy with flags does not apply in a file. */
const withoutCommands = (message: string): string =>
  message
    .split(/(?<=\.) (?=[A-Z])/)
    .filter((one, index) => index === 0 || !/ --|arctic /.test(one))
    .join(' ');

/** Runs a decision of the agent, and gives its refusal a place in the file. */
export function attempt<Result>(
  at: Range,
  refuse: Refuse,
  decide: () => Result,
  places?: Places,
): Result | undefined {
  try {
    return decide();
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    const field = error.details[0]?.pointer.split('/')[1] ?? '';
    return refuse(places?.(field) ?? at, withoutCommands(error.message));
  }
}

/** A cluster that has only the file's peers, with their names for IDs. The checks add its sites and services. */
export function trialCluster(peers: readonly PeerSpec[]) {
  const joining = peers.map(({ name, role }) => ({ id: name, name, ...(role === 'limited' && { role }) }));
  const transaction = transactionOn(withJoining(emptyViews(), joining));
  return { ...transaction, context: planContext(transaction.views, NO_HOST) };
}

export type Trial = ReturnType<typeof trialCluster>;

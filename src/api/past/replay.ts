/** A past state, or the difference between two. A state may have many megabytes, so the answer is JSON that the agent only passes on. */
import type { ItemChange } from '../../../projections/history/difference.ts';
import { differenceAt, stateAt } from '../../../projections/history/replay-question.ts';
import type { Moment } from '../../vocabulary/time/moment.ts';
import { jsonBytes } from '../http/json.ts';
import type { PastContext } from './context.ts';

type ReplayQuestion = Parameters<typeof stateAt>[1] & {
  /** Asks for the difference from this moment. */
  readonly from: Moment | undefined;
  readonly isAdmin: boolean;
};

/** With its signature a license lets its holder take over an unclaimed host. */
const unsigned = <License extends object>(license: License): License => ({ ...license, signature: '' });

const withoutSignature = (change: ItemChange): ItemChange =>
  change.projection !== 'license'
    ? change
    : {
        ...change,
        before: change.before && unsigned(change.before),
        after: change.after && unsigned(change.after),
        fields: change.fields.filter(({ field }) => field !== 'signature'),
      };

async function answerTo(past: PastContext, { from, isAdmin, ...question }: ReplayQuestion) {
  const source = { log: past.log, history: past.history, nameOf: past.directory.nameOf };
  if (from === undefined) {
    const then = await stateAt(source, question);
    const { license } = then.state;
    return isAdmin || !license ? then : { ...then, state: { ...then.state, license: unsigned(license) } };
  }
  const difference = await differenceAt(source, from, question, past.networks);
  return isAdmin ? difference : { ...difference, changes: difference.changes.map(withoutSignature) };
}

export const replayed = async (past: PastContext, question: ReplayQuestion) =>
  jsonBytes(await answerTo(past, question));

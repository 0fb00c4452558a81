/** What the commands about measured traffic share: an older agent has none, and an answer may have gaps. */

import { EXIT } from '../../src/vocabulary/errors.ts';
import { isUnknownOperation } from '../../src/vocabulary/reasons/older.ts';
import { lengthText } from '../../src/vocabulary/time/period.ts';
import type { Answer } from '../answers.ts';
import { Failure, Refusal } from '../failure.ts';

/** Explains the refusal of an agent that does not know the request. */
export const measured = <T>(asked: Promise<T>): Promise<T> =>
  asked.catch((error: unknown) => {
    if (!(error instanceof Refusal) || !isUnknownOperation(error.message)) throw error;
    throw new Failure(
      EXIT.general,
      'the agent is older than 1.7 and does not store measurements. Upgrade it.',
    );
  });

type ClientsKept = Answer<'GET /v1/measurements'>['clients_kept'];

/** Why an answer lacks the addresses of clients. */
export const WITHOUT_CLIENTS: Readonly<Record<ClientsKept, string | undefined>> = {
  kept: undefined,
  partly_expired: 'the addresses of the older part of this period have expired',
  expired: 'the addresses of this period have expired',
  off: 'the host is configured not to store addresses',
  not_allowed: 'addresses need the scope history.read',
};

type Covered = Pick<Answer<'GET /v1/usage'>, 'since' | 'until' | 'measured_ms'>;

/** Undefined if the whole period was measured. The agent ends the period at the present. */
export function unmeasuredText({ since, until, measured_ms }: Covered, what = 'figures'): string | undefined {
  const length = Date.parse(until) - Date.parse(since);
  if (measured_ms >= length) return undefined;
  return `the ${what} are missing for ${lengthText(length - measured_ms)} of this period`;
}

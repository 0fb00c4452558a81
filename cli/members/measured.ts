/** The gaps in an answer about measured traffic. */

import { lengthText } from '../../src/vocabulary/time/period.ts';
import type { Answer } from '../answers.ts';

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

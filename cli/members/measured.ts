/** What the commands about measured traffic share: an older agent has none, and an answer may have gaps. */
import { EXIT } from '../../events/errors.ts';
import { lengthText } from '../../events/time/period.ts';
import type { Answer } from '../answers.ts';
import { Failure, Refusal } from '../failure.ts';

/** Explains the refusal of an agent that does not know the request. */
export const measured = <T>(asked: Promise<T>): Promise<T> =>
  asked.catch((error: unknown) => {
    // An unknown service or peer has the same status.
    if (!(error instanceof Refusal) || !error.message.startsWith('there is no GET ')) throw error;
    throw new Failure(EXIT.general, 'the agent is older than 1.7 and keeps no measurements. Upgrade it.');
  });

type ClientsKept = Answer<'GET /v1/measurements'>['clients_kept'];

/** Why an answer lacks the addresses of clients. */
export const WITHOUT_CLIENTS: Readonly<Record<ClientsKept, string | undefined>> = {
  kept: undefined,
  partly_expired: 'the addresses of the older part of this period have expired',
  expired: 'the addresses of this period have expired',
  off: 'the host is set to keep no addresses',
  not_allowed: 'addresses need the scope history.read',
};

type Covered = Pick<Answer<'GET /v1/usage'>, 'since' | 'until' | 'measured_ms'>;

/** The agent measures every two seconds, so the newest moments are always missing. */
const SLACK_MS = 5_000;

/** Undefined if the whole period was measured, as far as it has passed. */
export function unmeasuredText({ since, until, measured_ms }: Covered, now: number): string | undefined {
  const passed = Math.min(now, Date.parse(until)) - Date.parse(since);
  if (passed - measured_ms <= SLACK_MS) return undefined;
  return `the figures cover only ${lengthText(measured_ms)} of ${lengthText(passed)}`;
}

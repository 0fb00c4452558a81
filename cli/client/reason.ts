/** The reason of a change, from the command line to the agent. */
import { checkReason } from '../../events/explanation.ts';
import { usageFailure } from '../failure.ts';
import type { Input } from '../parse/input.ts';

/** `--reason ''` overrides the variable with no reason. */
export function readReason(
  input: Input,
  env: Readonly<Record<string, string | undefined>>,
): string | undefined {
  const given = input.text('reason');
  const checked = checkReason(given ?? env['ARCTIC_REASON'] ?? '');
  if ('fault' in checked)
    throw usageFailure(`${given === undefined ? 'ARCTIC_REASON' : '--reason'} ${checked.fault}.`);
  return checked.reason;
}

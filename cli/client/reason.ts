/** The reason of a change, from the command line to the agent. */
import { checkReason } from '../../events/explanation.ts';
import { FEATURES, supports } from '../../src/vocabulary/features.ts';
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

/** An older agent would make the change and ignore its reason. */
export function requireReasons(base: string, version: unknown): void {
  if (supports(String(version), 'reasons')) return;
  throw usageFailure(
    `the agent at ${base} runs ${typeof version === 'string' ? version : 'an unknown version'} and ` +
      'cannot store a reason, so the change was not sent. Upgrade that agent to ' +
      `v${FEATURES.reasons.since} or later, or connect to a newer member with --url. To make the ` +
      'change without a reason, omit --reason and unset ARCTIC_REASON.',
  );
}

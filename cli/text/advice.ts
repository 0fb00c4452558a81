/** Fits advice to the command that prints it: to its credential, and to a host that was never set up. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Unreachable } from '../client/exchange.ts';
import { readAgentSettings } from '../config/agent-settings.ts';
import type { Context } from '../context.ts';
import { connectionFailure, type Failure, Refusal } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';
import type { Input } from '../parse/input.ts';

const FLAG = 'recovery-token-file';
/** A command that asks an agent: in quotes, or after a colon up to the end of its clause. */
const COMMAND =
  /(?<=['`]|: )arctic (?:peers|services|routes|cluster|credentials|license|status|drift|events|history)\b[^'`;()]*?(?=['`;)]| \(|\.?$|\. )/g;

/** An operator who needed the recovery token for this command needs it for the next one, too. */
export function withCredential(advice: string, input: Pick<Input, 'text'>): string {
  const file = input.text(FLAG);
  if (file === undefined) return advice;
  return advice.replace(COMMAND, (command) =>
    command.includes(`--${FLAG}`) ? command : `${command} --${FLAG} ${shellWord(file)}`,
  );
}

async function isBareHost({ url, env, config }: Context): Promise<boolean> {
  const { file, dataDir, hidden } = readAgentSettings(env);
  const hasAgent = hidden || existsSync(file) || existsSync(join(dataDir, 'arctic.db'));
  return url === undefined && !hasAgent && Object.keys((await config()).clusters).length === 0;
}

export async function fitFailure(failure: Failure, context: Context, input: Input): Promise<Failure> {
  if (failure instanceof Refusal) {
    const details = failure.details.map((one) => ({ ...one, message: withCredential(one.message, input) }));
    return new Refusal(failure.status, failure.code, withCredential(failure.message, input), details);
  }
  const { cause } = failure;
  if (!(cause instanceof Unreachable) || !(await isBareHost(context))) return failure;
  return connectionFailure(
    `cannot reach the agent at ${cause.base}: ${cause.reason}. This host is not set up. ` +
      "Run 'arctic setup' as root, or 'arctic restore FILE' for a lost host. To use an agent elsewhere, run 'arctic login URL'.",
    cause,
  );
}

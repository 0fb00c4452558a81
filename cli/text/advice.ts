/** Fits advice to the command that prints it: to its user, its credential and the host that it asked. */

import { UNKNOWN_FIELD } from '../../src/vocabulary/errors.ts';
import type { Step } from '../../src/vocabulary/remedy.ts';
import { Unreachable } from '../client/exchange.ts';
import { hasAgentFiles } from '../config/agent-settings.ts';
import type { Context } from '../context.ts';
import { connectionFailure, Failure, Refusal } from '../failure.ts';
import { shellWord } from '../output/shell-word.ts';

export interface Asker {
  /** An operator who needed the recovery token for this command needs it for the next one, too. */
  readonly tokenFile?: string | undefined;
  /** The host that reported the problem, unless the command runs there. */
  readonly farHost?: string | undefined;
}

export const fitToAsker = (steps: readonly Step[], { tokenFile, farHost }: Asker): readonly Step[] =>
  steps.map((one) => {
    if (one.host !== null || (one.command === null && one.right === 'none')) return one;
    if (farHost !== undefined) return { ...one, host: farHost };
    const asksAgent = one.right === 'credential' || one.right === 'full_member';
    return asksAgent && one.command !== null && tokenFile !== undefined
      ? { ...one, command: `${one.command} --recovery-token-file ${shellWord(tokenFile)}` }
      : one;
  });

/** The message of a 404 from an agent that lacks the operation. A missing resource has the same status and code. */
const isUnknownOperation = (message: string): boolean => /^there is no [A-Z]+ \//.test(message);

const isNotUnderstood = ({ message, details }: Failure): boolean =>
  isUnknownOperation(message) || details.some((one) => one.message === UNKNOWN_FIELD);

/** An agent of another major version may not know a request, or may omit a part of its answer. */
export async function noteOtherMajor(error: unknown, context: Context): Promise<void> {
  if (error instanceof Failure && !isNotUnderstood(error)) return;
  const [agent, own] = [await context.agentVersion(), context.version].map(
    (one) => /\d+/.exec(one ?? '')?.[0],
  );
  if (agent !== undefined && agent !== own)
    context.terminal.note(
      `Note: the agent runs Arctic ${agent}.x, and this CLI is version ${own}.x. That may cause the error below. Upgrade the older one, or run the command on the agent's host.`,
    );
}

/** Explains why a command without a configured cluster got nowhere: this host has no agent, or only root has its credential. */
export async function fitFailure(failure: Failure, { url, env, config }: Context): Promise<Failure> {
  const { cause } = failure;
  const unreachable = cause instanceof Unreachable && !cause.isSlow ? cause : undefined;
  const isUnknownUser = failure instanceof Refusal && failure.lacksCredential;
  if (!unreachable && !isUnknownUser) return failure;
  if (url !== undefined || Object.keys((await config()).clusters).length > 0) return failure;
  const problem = unreachable && `cannot reach the agent at ${unreachable.base}: ${unreachable.reason}.`;
  if (hasAgentFiles(env)) {
    if (process.getuid?.() === 0) return failure;
    return new Failure(
      failure.exit,
      `${problem ? `${problem} This` : 'this'} user has no credential for the agent on this host. Run the command with sudo. ` +
        "To work without sudo, create a credential with 'sudo arctic credentials create --name NAME', then run 'arctic login URL --client-id ID'.",
    );
  }
  if (problem === undefined) return failure;
  return connectionFailure(
    `${problem} This host is not set up. Run 'arctic setup' as root. To restore a lost host from its ` +
      "backup, run 'arctic restore FILE'. To use an agent on another host, run 'arctic login URL'.",
    cause,
  );
}

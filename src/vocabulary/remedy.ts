/** A remedy is a list of steps. The agent, the command line and the console all render it from this data. */

/**
 * `root`: root on the step's host. `credential`: a credential for that host's agent. `full_member`: such a credential, on a host that is
 * a full member.
 */
export const RIGHTS = ['none', 'root', 'credential', 'full_member'] as const;
export type Right = (typeof RIGHTS)[number];

export interface Step {
  /** Whole sentences. They contain no command. */
  readonly text: string;
  /** A line for a shell. Words in capitals are placeholders. */
  readonly command: string | null;
  /** The name of a member, or a description such as `the exit`. Null: the host that reports the problem. */
  readonly host: string | null;
  readonly right: Right;
}

const needing =
  (right: Right) =>
  (text: string, command: string | null = null): Step => ({ text, command, host: null, right });

export const step = needing('none');
export const asRoot = needing('root');
export const asOperator = needing('credential');
export const asFullMember = needing('full_member');
export const on = (host: string, one: Step): Step => ({ ...one, host });

/** Such as `on paris, as root`. Root is named only for a command. */
export const placeText = ({ host, right, command }: Step): string =>
  [host !== null && `on ${host}`, right === 'root' && command !== null && 'as root']
    .filter(Boolean)
    .join(', ');

/** The text of a step with its place. It ends with a colon if a command follows. */
export function leadText(one: Step): string {
  const place = placeText(one);
  return `${one.text.replace(/\.$/, '')}${place && ` (${place})`}${one.command === null ? '.' : ':'}`;
}

/** A whole remedy in one line, as the field `remedy` has it. */
export const remedyText = (steps: readonly Step[]): string =>
  steps.map((one) => leadText(one) + (one.command === null ? '' : ` '${one.command}'.`)).join(' ');

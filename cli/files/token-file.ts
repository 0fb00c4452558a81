/** An invitation in a file or on stdin, so that it stays out of the process list and the shell's history. */
import { systemReason, usageFailure } from '../failure.ts';
import type { Terminal } from '../output/terminal.ts';
import { parseJoin } from '../parse/invitation.ts';
import { readBounded } from './bounded-read.ts';

/**
 * Gives `SECRET@HOST:PORT`. The file has the token alone, or all the output of `peers invite`; `-` is stdin.
 * @throws Failure (usage) that names the file and shows none of its text
 */
export async function readTokenFile(terminal: Pick<Terminal, 'readAll'>, path: string): Promise<string> {
  const name = path === '-' ? 'stdin' : path;
  let text: string;
  try {
    text = path === '-' ? await terminal.readAll() : readBounded(path).toString();
  } catch (error) {
    throw usageFailure(`cannot read the invitation from ${name}: ${systemReason(error)}.`);
  }
  const { secret, address } = parseJoin(/"token": *"([^"]*)"/.exec(text)?.[1] ?? text) ?? {};
  if (secret !== undefined) return `${secret}@${address}`;
  const fault = text.trim() === '' ? 'is empty' : 'does not contain exactly one complete invitation';
  throw usageFailure(
    `${name} ${fault}. To get an invitation (sec_...@HOST:PORT), run 'arctic peers invite' on a member.`,
  );
}

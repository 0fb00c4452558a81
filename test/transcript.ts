/** Commands with their output and exit codes, as the text of a snapshot. */
import { release } from 'node:os';
import { readVersion } from '../src/version.ts';

interface Outcome {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** A new release, another order of random draws or a changed timer must not change a snapshot. */
const MASKS: readonly (readonly [RegExp | string, string])[] = [
  [/\/[\w./-]*\/arctic-(cluster|cli|api)-\w+/g, 'DIR'],
  [/\b([a-z]{3,4})_[\dA-Z]{26}\b/g, `$1_${'X'.repeat(26)}`],
  [/\barctun\w+/g, 'arctunXXXX'],
  [/[\w+/]{43}=/g, 'KEY'],
  [/\b[\da-f]{12,64}\b/g, 'HASH'],
  [/\d{4}-\d\d-\d\d/g, 'YYYY-MM-DD'],
  [/(?<![\d:])\d\d:\d\d:\d\d(\.\d+)?/g, 'HH:MM:SS'],
  [/(?<=YYYY-MM-DD )\d\d:\d\d\b/g, 'HH:MM'],
  [/(?<= {2})(now {4}|\ds ago |\d\ds ago)(?= {2})/g, 'RECENT '],
  [/\b\d+(\.\d+)? ?(ms|s|min|minutes?|seconds?)\b( \d+ s\b)?/g, 'DURATION'],
  [/(\bevent|\bposition|--to|--at) \d+\b/g, '$1 N'],
  [/\d+ (bytes|more in)\b/g, 'N $1'],
  [/^ +\d+(?= {2}YYYY)/gm, '     N'],
  [/(127\.0\.0\.1):\d{5}/g, '$1:PORT'],
  [readVersion(), 'VERSION'],
  [release(), 'VERSION'],
  [process.version, 'VERSION'],
];

export function createTranscript() {
  const entries: string[] = [];
  return {
    /** Lines of stderr begin with `2>`. Gives the outcome back. */
    add<T extends Outcome>(command: string, outcome: T): T {
      const { code, stdout, stderr } = outcome;
      const notes = stderr.replaceAll(/^(?=.)/gm, '2> ');
      entries.push(`${command}\n${stdout}${notes}${code === 0 ? '' : `[exit code ${code}]\n`}`);
      return outcome;
    },
    /** The text since the last call. */
    take: () => MASKS.reduce((text, [from, to]) => text.replaceAll(from, to), entries.splice(0).join('\n')),
  };
}

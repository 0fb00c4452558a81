import type { Context } from './context.ts';
import type { JsonOutput } from './output/json-output.ts';
import type { Argument, Flag } from './parse/flag.ts';
import type { Input } from './parse/input.ts';

export type { Argument, Completes, Flag } from './parse/flag.ts';

export interface Example {
  readonly line: string;
  readonly says: string;
}

/** Runs one command and answers its exit code; a refusal is thrown. */
export type Run = (context: Context, input: Input) => Promise<number>;

interface Legend {
  readonly title: string;
  readonly rows: readonly (readonly [term: string, meaning: string])[];
}

/**
 * One command as data. The program, its help, the completion scripts and the man page all come from the same table,
 * and `load` brings in the code only when the command runs, so that `arctic version` does not pay for the rest.
 */
export interface Command {
  /** Words as typed: `peers list`. */
  readonly name: string;
  readonly aliases?: readonly string[];
  readonly summary: string;
  readonly description?: string;
  /** Explains the columns or values of the output. */
  readonly legends?: readonly Legend[];
  readonly args?: readonly Argument[];
  readonly flags?: readonly Flag[];
  /** Boolean flags of earlier releases that chose what is the default now. They are accepted, ignored and not documented. */
  readonly retiredFlags?: readonly string[];
  readonly examples: readonly Example[];
  /**
   * Absent: the command asks an agent, which `--url` and `--peer` choose.
   * `this host`: it refuses these flags if they name another host, and ignores ARCTIC_URL and the default peer.
   * `files`: it concerns no host, so these flags have no effect.
   */
  readonly actsOn?: 'this host' | 'files';
  /** It changes the cluster, so it takes `--reason` and ARCTIC_REASON. */
  readonly changes?: true;
  /** Global flags that it refuses. */
  readonly refuses?: readonly string[];
  /** Never reads the configuration: it works, and starts fast, whatever state that file is in. */
  readonly standalone?: boolean;
  /** What it prints with `--json`. */
  readonly json: JsonOutput;
  readonly load: () => Promise<Run>;
}

/** The commands of one noun; `name` is also the heading in help. */
export interface Group {
  readonly name: string;
  /** Other spellings of the noun (`peer`). */
  readonly aliases?: readonly string[];
  readonly summary: string;
  readonly commands: readonly Command[];
}

import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Context } from '../context.ts';
import { configurationFailure, errorCode, Failure, systemReason, usageFailure } from '../failure.ts';
import { decodeText, readBounded } from '../files/bounded-read.ts';
import { percent, withProgress } from '../output/progress.ts';
import type { Input } from '../parse/input.ts';
import { createSource, type Diagnostic, type Fault, locate, renderFault, type Source } from './diagnostic.ts';
import { parseFile } from './document.ts';
import { parseEnvFile, type Variables } from './interpolation.ts';
import { asSeen, invisibleFaults } from './invisible.ts';
import { MOST_FAULTS } from './reader.ts';
import { checkRules } from './rules.ts';
import type { ClusterSpec } from './spec.ts';
import { MOST_BYTES } from './yaml.ts';

const DEFAULT_FILE = 'cluster.yaml';

/** Faults shown to a person at once; with --json they are all there. */
const MOST_SHOWN = 20;

/** A compose file with faults; the message shows each with its line and a caret. */
export class InvalidFile extends Failure {
  readonly diagnostics: readonly Diagnostic[];

  constructor(source: Source, faults: readonly Fault[]) {
    // One slip can make the parser say the same of one place many times.
    const told = new Map(faults.map((fault) => [JSON.stringify(locate(source, fault)), fault]));
    const shown = [...told.values()].slice(0, MOST_SHOWN).map((fault) => renderFault(source, fault));
    const more = told.size - shown.length;
    super(EXIT.configuration, [...shown, ...(more > 0 ? [`... and ${more} more errors.`] : [])].join('\n'));
    this.name = 'InvalidFile';
    this.diagnostics = [...told.values()].map((fault) => locate(source, fault));
  }
}

/** The file a command is about: its argument, or --file, or cluster.yaml here. @throws Failure (usage) */
export function fileArgument(input: Input): string {
  const word = input.optionalArg(0);
  const flag = input.text('file');
  if (word !== undefined && flag !== undefined && word !== flag)
    throw usageFailure(`you gave two files, '${word}' and '${flag}'. Give only one.`);
  return word ?? flag ?? DEFAULT_FILE;
}

/** The text of a file, or of stdin for `-`. @throws Failure (configuration) naming the file */
export async function readText(context: Context, path: string): Promise<string> {
  try {
    return path === '-'
      ? await context.terminal.readAll(MOST_BYTES)
      : decodeText(readBounded(path, MOST_BYTES));
  } catch (error) {
    const hint =
      path === DEFAULT_FILE && errorCode(error) === 'ENOENT'
        ? " Run 'arctic compose init' to create one."
        : '';
    throw configurationFailure(`cannot read ${path}: ${systemReason(error)}.${hint}`);
  }
}

/** Variables for `${NAME}`: those of --env-file, and over them the environment. @throws Failure (configuration) */
function readVariables(context: Context, input: Input): Variables {
  const path = input.text('env-file');
  if (path === undefined) return context.env;
  let text: string;
  try {
    text = decodeText(readBounded(path));
  } catch (error) {
    throw configurationFailure(`cannot read the variables in ${path}: ${systemReason(error)}.`);
  }
  const parsed = parseEnvFile(text);
  if ('fault' in parsed) throw configurationFailure(`${path}:${parsed.line}: this line ${parsed.fault}.`);
  return { ...parsed.variables, ...context.env };
}

function check(source: Source, variables: Variables, onOffset?: (offset: number) => void) {
  const { file, faults } = parseFile(source, variables, onOffset);
  if (file === undefined || faults.length === MOST_FAULTS) return { faults };
  const checked = checkRules(file);
  if ('spec' in checked && faults.length === 0) return { spec: checked.spec, faults };
  const all = [...faults, ...('faults' in checked ? checked.faults : [])];
  return { faults: all.sort((a, b) => a.at.start - b.at.start) };
}

/** Reads a compose file's text. Pure. @throws InvalidFile */
export function readSpec(
  path: string,
  text: string,
  variables: Variables,
  onOffset?: (offset: number) => void,
): ClusterSpec {
  const source = createSource(path === '-' ? '(stdin)' : path, text);
  const { spec, faults } = check(source, variables, onOffset);
  if (spec !== undefined) return spec;
  const invisible: Fault[] = [];
  for (const fault of invisibleFaults(text)) if (invisible.push(fault) === MOST_FAULTS) break;
  // A name may hold an invisible character. They are the cause only if the text without them reads differently.
  const said = (all: readonly Fault[]) => all.map(({ message }) => message).join();
  const isCause =
    invisible.length > 0 && said(check(createSource(path, asSeen(text)), variables).faults) !== said(faults);
  throw new InvalidFile(source, isCause ? invisible : faults);
}

export const whileReading = <Result>(
  context: Context,
  path: string,
  text: string,
  parse: (onOffset: (offset: number) => void) => Result,
): Promise<Result> =>
  withProgress(context, `reading ${path}`, (report) =>
    parse((offset) => report(`reading ${path}: ${percent(offset, text.length)}`)),
  );

/** The file of a command, read and checked. */
export async function loadSpec(
  context: Context,
  input: Input,
): Promise<{ readonly path: string; readonly spec: ClusterSpec }> {
  const path = fileArgument(input);
  const variables = readVariables(context, input);
  const text = await readText(context, path);
  const spec = await whileReading(context, path, text, (onOffset) =>
    readSpec(path, text, variables, onOffset),
  );
  return { path, spec };
}

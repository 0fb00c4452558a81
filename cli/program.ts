import sade from 'sade';
import { readBuild, readVersion } from '../src/version.ts';
import { systemClock } from '../src/vocabulary/clock.ts';
import { type ErrorDetail, EXIT, schemaFaultText } from '../src/vocabulary/errors.ts';
import type { MemberDatabases } from './audit/offline.ts';
import type { Command, Group } from './command.ts';
import { Failure, isRefusal, Refusal, toFailure, usageFailure } from './failure.ts';
import { chooseTemporaryDirectory } from './files/temporary-directory.ts';
import { commandHelp, groupHelp, mainHelp, overview } from './help/help.ts';
import { shellWord } from './output/shell-word.ts';
import { createStyle } from './output/style.ts';
import { printable, processTerminal, type Terminal } from './output/terminal.ts';
import { flagsOf, namesOf, parseArguments } from './parse/arguments.ts';
import type { Flag } from './parse/flag.ts';
import { createInput, repetitionNotes } from './parse/input.ts';
import { GROUPS } from './table.ts';

type Environment = Readonly<Record<string, string | undefined>>;

const isGroup = (topic: Group | Command): topic is Group => 'commands' in topic;

/** The sade program of the table: one command each, with its aliases, flags and examples. */
function buildProgram(groups: readonly Group[], version: string): sade.Sade {
  const program = sade('arctic').version(version);
  for (const group of groups)
    for (const command of group.commands) {
      const args = (command.args ?? []).map((arg) => (arg.required ? `<${arg.name}>` : `[${arg.name}]`));
      program.command([command.name, ...args].join(' '), command.summary);
      const aliases = namesOf(group, command).filter((name) => name !== command.name);
      if (aliases.length > 0) program.alias(...aliases);
      for (const flag of flagsOf(command)) {
        if (flag.name === 'help') continue;
        const short = flag.short === undefined ? '' : `-${flag.short}, `;
        program.option(`${short}--${flag.name}`, flag.summary);
      }
      for (const example of command.examples) program.example(example.line.replace(/^arctic /, ''));
      program.action((...given: unknown[]) => ({
        command,
        args: given.slice(0, -1).map((arg) => (arg === undefined ? undefined : String(arg))),
        options: given.at(-1),
      }));
    }
  return program;
}

interface Dispatch {
  readonly args: readonly (string | undefined)[];
  readonly options: Readonly<Record<string, unknown>>;
}

/** Lets sade take a checked line apart. Values stay text: mri would make the number 7 of the name `007`. */
function dispatch(command: Command, line: readonly string[], version: string): Dispatch {
  const flags = flagsOf(command);
  const program = buildProgram(GROUPS, version);
  const parsed = program.parse(['node', 'arctic', ...line], {
    lazy: true,
    string: flags.filter((flag) => flag.type !== 'boolean').map((flag) => flag.name),
    boolean: flags.filter((flag) => flag.type === 'boolean').map((flag) => flag.name),
  });
  const { args, options } = parsed.handler(...parsed.args) as Dispatch;
  // mri fills in false for each boolean; only what stands on the line was said.
  const said = new Set(line.flatMap((word) => /^--([^=]+)=/.exec(word)?.[1] ?? []));
  const all = command.args?.at(-1)?.repeats ? line.slice(line.indexOf('--') + 1) : args;
  return {
    args: all,
    options: Object.fromEntries(Object.entries(options).filter(([name]) => said.has(name))),
  };
}

function showHelp(
  topic: Group | Command | undefined,
  brief: boolean,
  terminal: Terminal,
  env: Environment,
): string {
  const style = createStyle(terminal.stdoutIsTerminal && !env['NO_COLOR'] && env['TERM'] !== 'dumb');
  const width = Math.min(terminal.columns ?? 80, 100);
  if (topic === undefined) return (brief ? overview : mainHelp)(GROUPS, style, width);
  return isGroup(topic) ? groupHelp(topic, style, width) : commandHelp(topic, style, width);
}

async function runLine(argv: readonly string[], env: Environment, terminal: Terminal): Promise<number> {
  const parsed = parseArguments(argv, GROUPS);
  const version = readVersion();
  if (parsed.kind === 'version') {
    terminal.data(`arctic ${version}\n`);
    return EXIT.success;
  }
  if (parsed.kind === 'help') {
    terminal.data(showHelp(parsed.topic, argv.length === 0, terminal, env));
    return EXIT.success;
  }
  if (parsed.kind === 'group') {
    const verbs = parsed.group.commands.map((command) => command.name.split(' ').at(-1));
    throw usageFailure(`'arctic ${argv.join(' ')}' needs a subcommand: ${verbs.join(', ')}.`);
  }
  const { command } = parsed;
  const { args, options } = dispatch(command, parsed.line, version);
  for (const note of repetitionNotes(flagsOf(command), options)) terminal.note(note);
  // At boot, the guard must not wait for the volume of DATA_DIR.
  if (options['load-guard'] === undefined) await chooseTemporaryDirectory(env);
  const run = async (values: Dispatch['options'], members?: MemberDatabases): Promise<number> => {
    const input = createInput(command.name, flagsOf(command), args, values);
    const [{ createContext }, body] = await Promise.all([import('./client/session.ts'), command.load()]);
    const context = await createContext(input, {
      env,
      terminal,
      clock: systemClock,
      version,
      standalone: command.standalone === true,
      local: command.actsOn !== undefined,
      reason: command.changes && (await import('./client/reason.ts')).readReason(input, env),
      database: values['db'] === undefined ? undefined : input.text('db'),
      members,
      completionScript: async (shell) =>
        (await import('./help/completion-script.ts')).completionScript(shell, GROUPS),
      manPage: async () => (await import('./help/man-page.ts')).manPage(GROUPS, version, readBuild().date),
    });
    try {
      const [named] = ['url', 'peer'].filter((flag) => input.text(flag) !== undefined);
      if (named !== undefined && command.actsOn === 'this host')
        await (await import('./parse/named-host.ts')).requireThisHost(command.name, context, input);
      if (named !== undefined && command.actsOn === 'files')
        terminal.note(
          `Note: 'arctic ${command.name}' does not contact an agent, so --${named} has no effect.`,
        );
      return await body(context, input);
    } catch (error) {
      const { fitFailure, noteOtherMajor } = await import('./text/advice.ts');
      await noteOtherMajor(error, context);
      if (!(error instanceof Failure)) throw error;
      const failure = error instanceof Refusal ? asTyped(error, command.flags ?? []) : error;
      throw await fitFailure(withTokenNote(failure, input.text('recovery-token-file')), context).catch(
        () => failure,
      );
    } finally {
      await context.close();
    }
  };
  return options['db'] === undefined
    ? run(options)
    : (await import('./parse/database-flag.ts')).withDatabase(options, run);
}

/** A refusal of the API with the flags that were typed in the place of the fields they became. */
function asTyped(refusal: Refusal, flags: readonly Flag[]): Refusal {
  const details = refusal.details.map((detail) => {
    const field = detail.pointer.split('/').at(-1)?.replaceAll('_', '-') ?? '';
    // `bandwidth_limit_mbps` is set by --bandwidth-limit.
    const flag = flags.find(({ name }) => `${field}-`.startsWith(`${name}-`));
    return flag === undefined ? detail : { ...detail, pointer: `--${flag.name}` };
  });
  const [first] = details;
  if (first === undefined) return refusal;
  const isReworded = first !== refusal.details[0] && refusal.message === schemaFaultText(refusal.details[0]);
  return new Refusal(
    refusal.status,
    refusal.code,
    isReworded ? `${first.pointer} ${first.message}.` : refusal.message,
    details,
  );
}

/** A host that is read-only for now names the commands that end that state. They need the same credential as this one. */
function withTokenNote(failure: Failure, tokenFile: string | undefined): Failure {
  if (tokenFile === undefined || !(failure instanceof Refusal) || failure.code !== 'UNAVAILABLE')
    return failure;
  const note = `Add --recovery-token-file ${shellWord(tokenFile)} to your next command on this host, too.`;
  return new Refusal(
    failure.status,
    failure.code,
    `${failure.message.replace(/\.$/, '')}. ${note}`,
    failure.details,
  );
}

/** Details that say more than the line above them: several faults, or one that goes on beyond it. */
function newDetails(failure: Failure): readonly ErrorDetail[] {
  const [only, ...others] = failure.details;
  if (only === undefined || others.length > 0) return failure.details;
  const said = failure.message.includes(only.message) || only.message.split(' ').length <= 3;
  // One fault needs no place in the request.
  return said ? [] : [{ pointer: '', message: only.message }];
}

/** A secret that was typed in the wrong place would come back in an error or a note, and those end up in tickets and build logs. */
function hidingSecrets(terminal: Terminal, argv: readonly string[]): Terminal {
  const secrets = argv.flatMap((word) => word.match(/\bsec_[\w-]{20,}|\beyJ[\w-]+\.[\w-]+\.[\w-]+/g) ?? []);
  if (secrets.length === 0) return terminal;
  const note = (text: string): void =>
    terminal.note(
      secrets.reduce((rest, secret) => rest.replaceAll(secret, `${secret.slice(0, 4)}...`), text),
    );
  return Object.assign(Object.create(terminal), { note });
}

/** Runs one command line; answers the exit code. Never throws, never shows a stack unless `--debug` asks for it. */
export async function main(
  argv: readonly string[],
  env: Environment,
  screen: Terminal = processTerminal(env),
): Promise<number> {
  const terminal = hidingSecrets(screen, argv);
  try {
    return await runLine(argv, env, terminal);
  } catch (error) {
    const failure = toFailure(error);
    const { fold } = await import('./output/output.ts');
    const width = terminal.stderrIsTerminal ? (terminal.columns ?? 80) : Number.POSITIVE_INFINITY;
    terminal.note(fold(printable(`Error: ${failure.message}`), width));
    for (const { pointer, message } of newDetails(failure))
      terminal.note(fold(printable(`${pointer}${pointer === '' ? '' : ': '}${message}`), width, '  '));
    // A refusal is complete in its line; a fault of our own is worth a stack to whoever asks for it.
    if (!isRefusal(error) && argv.includes('--debug') && error instanceof Error)
      terminal.note(`debug: ${error.stack ?? ''}`);
    return failure.exit;
  }
}

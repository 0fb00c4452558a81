import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Flag, Group } from '../command.ts';
import { GLOBAL_FLAGS } from '../parse/global-flags.ts';
import { descriptionOf, flagText, flagUsage, usageLine } from './help.ts';

export const EXIT_MEANINGS: Readonly<Record<keyof typeof EXIT, string>> = {
  success: 'Success.',
  general: 'General failure.',
  usage: 'The command line or the request is invalid.',
  configuration: "The operation was refused because of the configuration, the license, or the agent's state.",
  connection: 'The agent does not respond, or it cannot reach a peer that the command needs.',
  authentication: 'The credentials are invalid or lack the required scope.',
  partial: 'Some steps succeeded and others failed.',
  different: 'There are differences (drift, diff).',
};

export const ENVIRONMENT: readonly (readonly [string, string])[] = [
  ['ARCTIC_CONFIG', 'Configuration file; --config takes precedence.'],
  ['ARCTIC_URL', 'URL of the agent to connect to; --url takes precedence.'],
  ['ARCTIC_TOKEN', 'Access token; --token takes precedence.'],
  ['ARCTIC_RECOVERY_TOKEN', 'Recovery token; --recovery-token takes precedence.'],
  [
    'ARCTIC_REASON',
    'Reason to record in the history for each change. The --reason flag overrides this variable.',
  ],
  ['XDG_CONFIG_HOME', 'Directory of the configuration (default ~/.config).'],
  ['NO_COLOR', 'When set, no colors.'],
];

/** Text safe for roff: backslashes and hyphens escaped, no line that starts with a control character. */
const roff = (text: string): string =>
  text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replace(/^([.'])/gm, '\\&$1');

const term = (head: string, text: string): string => `.TP\n.B ${roff(head)}\n${roff(text)}`;
const flagTerms = (flags: readonly Flag[]): string[] =>
  flags.map((flag) => term(flagUsage(flag), flagText(flag)));

/**
 * arctic(1) from the command table, for man(7).
 * @param date `2026-01-31`, as the page's footer shows it
 */
export function manPage(groups: readonly Group[], version: string, date: string): string {
  const commands = groups.flatMap((group) =>
    group.commands.map((command) =>
      [
        `.SS ${roff(usageLine(command))}`,
        roff(descriptionOf(command)),
        ...(command.args ?? []).map((arg) => term(arg.name, arg.summary)),
        ...flagTerms(command.flags ?? []),
        ...(command.legends ?? []).flatMap(({ title, rows }) => [
          `.PP\n${roff(title)}:`,
          ...rows.map((row) => term(...row)),
        ]),
        '.PP',
        command.examples.length === 1 ? 'Example:' : 'Examples:',
        '.PP\n.RS 4\n.nf',
        ...command.examples.map((example) => roff(example.line)),
        '.fi\n.RE',
      ].join('\n'),
    ),
  );
  return `${[
    `.TH ARCTIC 1 "${date}" "arctic ${version}" "Arctic"`,
    '.SH NAME',
    'arctic \\- accelerate TCP between your own Linux hosts',
    '.SH SYNOPSIS',
    '.B arctic\n.I command\n[\\fIsubcommand\\fR] [\\fIflags\\fR]',
    '.SH DESCRIPTION',
    roff('Data goes to stdout; progress, prompts and errors go to stderr.'),
    '.SH COMMANDS',
    ...commands,
    '.SH GLOBAL FLAGS',
    ...flagTerms(GLOBAL_FLAGS),
    '.SH ENVIRONMENT',
    ...ENVIRONMENT.map(([name, text]) => term(name, text)),
    '.SH FILES',
    term('~/.config/arctic/config.yaml', 'Clusters, their endpoints and credentials (mode 0600).'),
    term(
      '~/.config/arctic/cache.json',
      'Cache of access tokens, and of the agent address that responded most recently.',
    ),
    term('~/.config/arctic/names', 'Names for completion.'),
    '.SH EXIT STATUS',
    ...Object.entries(EXIT_MEANINGS).map(([name, text]) =>
      term(String(EXIT[name as keyof typeof EXIT]), text),
    ),
  ].join('\n')}\n`;
}

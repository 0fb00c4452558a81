import type { Argument, Command, Flag, Group } from '../command.ts';
import { fold } from '../output/output.ts';
import type { Style } from '../output/style.ts';
import { offeredFlags } from '../parse/arguments.ts';
import { GLOBAL_FLAGS } from '../parse/global-flags.ts';

/** Two columns, the second folded beside the first. */
function pairs(rows: readonly (readonly [string, string])[], width: number): string {
  const first = Math.min(34, Math.max(...rows.map(([left]) => left.length)) + 2);
  return rows
    .map(([left, right]) => {
      const text = fold(right, width - first - 2);
      const beside = text.split('\n').join(`\n${' '.repeat(first + 2)}`);
      const gap = left.length + 2 > first ? `\n${' '.repeat(first + 2)}` : ' '.repeat(first - left.length);
      return `  ${left}${gap}${beside}`;
    })
    .join('\n');
}

export function flagUsage(flag: Flag): string {
  const short = flag.short === undefined ? '' : `-${flag.short}, `;
  const name = flag.negated ? `--no-${flag.name}` : `--${flag.name}`;
  return `${short}${name}${flag.type === 'boolean' ? '' : ` ${flag.value ?? 'VALUE'}`}`;
}

export const flagText = (flag: Flag): string =>
  flag.choices === undefined ? flag.summary : `${flag.summary} One of: ${flag.choices.join(', ')}.`;

const argumentUsage = (arg: Argument): string =>
  `${arg.required ? arg.name : `[${arg.name}]`}${arg.repeats ? '...' : ''}`;

/** `arctic routes add --service SERVICE [flags]` */
export function usageLine(command: Command): string {
  const required = (command.flags ?? []).filter((flag) => flag.required).map(flagUsage);
  const parts = ['arctic', command.name, ...(command.args ?? []).map(argumentUsage), ...required, '[flags]'];
  return parts.join(' ');
}

export const descriptionOf = ({ description, summary, actsOn }: Command): string =>
  `${description ?? summary}${actsOn === 'this host' ? ' This command acts only on the host where you run it.' : ''}`;

/** Help for one command: what it does, how it is typed, its flags, and lines to copy. */
export function commandHelp(command: Command, style: Style, width: number): string {
  const own = command.flags ?? [];
  const others = offeredFlags(command).filter((flag) => !own.includes(flag));
  const sections = [
    fold(descriptionOf(command), width),
    `${style.bold('Usage')}\n${fold(usageLine(command), width, '  ')}`,
  ];
  for (const { title, rows } of command.legends ?? [])
    sections.push(`${style.bold(title)}\n${pairs(rows, width)}`);
  if (command.aliases !== undefined && command.aliases.length > 0)
    sections.push(`${style.bold('Aliases')}\n  ${command.aliases.map((one) => `arctic ${one}`).join(', ')}`);
  if (command.args !== undefined && command.args.length > 0)
    sections.push(
      `${style.bold('Arguments')}\n${pairs(
        command.args.map((arg) => [arg.name, arg.summary] as const),
        width,
      )}`,
    );
  if (own.length > 0)
    sections.push(
      `${style.bold('Flags')}\n${pairs(
        own.map((flag) => [flagUsage(flag), flagText(flag)] as const),
        width,
      )}`,
    );
  sections.push(
    `${style.bold('Global flags')}\n${pairs(
      others.map((flag) => [flagUsage(flag), flagText(flag)] as const),
      width,
    )}`,
  );
  sections.push(
    `${style.bold('Examples')}\n${command.examples
      .map((example) => `${fold(`# ${example.says}`, width, '  ')}\n  ${example.line}`)
      .join('\n')}`,
  );
  return `${sections.join('\n\n')}\n`;
}

/** Help for a noun: its commands, one line each. */
export function groupHelp(group: Group, style: Style, width: number): string {
  const rows = group.commands.map((command) => {
    const args = (command.args ?? []).map(argumentUsage).join(' ');
    return [`${command.name}${args === '' ? '' : ` ${args}`}`, command.summary] as const;
  });
  const first = group.commands[0]?.examples[0];
  // A noun that is also a command (`arctic agent`) has no other help page.
  const own = group.commands.find(({ name }) => name === group.name);
  if (own !== undefined) {
    const more = `To see the flags of a subcommand, run 'arctic ${group.name} SUBCOMMAND --help'.`;
    return `${commandHelp(own, style, width)}\n${style.bold('Commands')}\n${pairs(rows, width)}\n\n${more}\n`;
  }
  return [
    fold(group.summary, width),
    '',
    style.bold('Commands'),
    pairs(rows, width),
    '',
    ...(first === undefined ? [] : [style.bold('Example'), `  ${first.line}`, '']),
    `'arctic ${group.commands[0]?.name ?? group.name} --help' shows the flags of one subcommand.`,
    '',
  ].join('\n');
}

const COMMON = [
  'setup',
  'status',
  'doctor',
  'sites',
  'peers',
  'services',
  'routes',
  'compose',
  'which',
  'history',
];

/** The answer to `arctic` alone. It fits a screen of 80x24. */
export function overview(groups: readonly Group[], style: Style, width: number): string {
  const common = groups.filter(({ name }) => COMMON.includes(name));
  const others = groups.filter((group) => !common.includes(group));
  return [
    'Arctic accelerates TCP between your own Linux hosts.',
    '',
    `${style.bold('Usage')}  arctic COMMAND [SUBCOMMAND] [flags]`,
    '',
    style.bold('Commands'),
    pairs(
      common.map(({ name, summary }) => [name, summary] as const),
      width,
    ),
    '',
    style.bold('More commands'),
    fold(others.map(({ name }) => name).join(', '), width, '  '),
    '',
    "'arctic --help' describes all commands; 'arctic COMMAND --help' gives details.",
    '',
  ].join('\n');
}

/** Every command and the global flags. */
export function mainHelp(groups: readonly Group[], style: Style, width: number): string {
  const rows = groups.map((group) => [group.name, group.summary] as const);
  return [
    'Arctic accelerates TCP between your own Linux hosts. This is its command line.',
    '',
    style.bold('Usage'),
    '  arctic COMMAND [SUBCOMMAND] [flags]',
    '',
    style.bold('Commands'),
    pairs(rows, width),
    '',
    style.bold('Global flags'),
    pairs(
      GLOBAL_FLAGS.map((flag) => [flagUsage(flag), flagText(flag)] as const),
      width,
    ),
    '',
    style.bold('Examples'),
    '  arctic setup',
    '  arctic peers add 10.0.0.2:8080',
    '  arctic services list',
    '',
    "'arctic COMMAND --help' shows a command with its flags and examples.",
    '',
  ].join('\n');
}

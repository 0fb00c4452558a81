/** The reference pages are those the tables give now, every link resolves, every `arctic` command parses, and the manual is short and plain. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { parseArguments } from '../../../cli/parse/arguments.ts';
import { GROUPS } from '../../../cli/table.ts';
import { outdated } from '../../../ops/docs/generate.ts';
import { retiredWordsIn, withoutCode } from '../../../ops/docs/retired-words.ts';
import { ROOT } from '../../../ops/lab/lab.ts';

const PAGES = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  'ops/bench/README.md',
  ...readdirSync(join(ROOT, 'ops/docs')).flatMap((name) => (name.endsWith('.md') ? `ops/docs/${name}` : [])),
];
const BLOCK = /^```.*\n([\s\S]*?)^```$/gm;

const read = (page: string): string => readFileSync(join(ROOT, page), 'utf8');
const matches = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, one = '']) => one);

/** The pages for operators: the README, and those in its table "Manual". */
const MANUAL = [
  'README.md',
  ...matches(/^\| Manual .*?\n\n/ms.exec(read('README.md'))?.[0] ?? '', /\]\((\S+\.md)\)/g),
];

/** The anchors that GitHub gives the headings. */
const anchorsOf = (page: string): string[] =>
  matches(read(page).replaceAll(BLOCK, ''), /^#+ (.+)$/gm).map((heading) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  );

function resolves(page: string, link: string): boolean {
  const [path = '', anchor] = link.split('#');
  const target = path === '' ? page : join(dirname(page), path);
  return existsSync(join(ROOT, target)) && (anchor === undefined || anchorsOf(target).includes(anchor));
}

/**
 * The arguments of each `arctic` in shell text: after a prompt, an operator or variables, and up to a comment or an operator.
 * The labels of the key schedule begin with `arctic v1`.
 */
const commandsIn = (shell: string): string[] =>
  matches(
    shell.replaceAll('\\\n', ' '),
    /(?:^ *|^\w*[$#] |[;|&] |\()(?:sudo |[A-Z_]+=\S+ )*arctic (?!v1 )((?:"[^"\n]*"|'[^'\n]*'|[^\n#;|&<>)])+)/gm,
  );

function faultOf(command: string): string | undefined {
  const words = matches(command, /((?:"[^"]*"|'[^']*'|\S)+)/g).map((word) => word.replaceAll(/["']/g, ''));
  try {
    parseArguments(words, GROUPS);
    return undefined;
  } catch (error) {
    return String(error);
  }
}

t.test('generated pages are up to date', async (t) => {
  t.same(outdated(), [], 'run: node --import=tsx ops/docs/generate.ts');
});

t.test('every link resolves, with its anchor', async (t) => {
  t.notOk(resolves('README.md', 'ops/docs/install.md#no-such-heading'));
  for (const page of PAGES) {
    const links = matches(read(page).replaceAll(BLOCK, ''), /\]\(([^):\s]+)\)/g);
    t.strictSame(
      links.filter((link) => !resolves(page, link)),
      [],
      page,
    );
  }
});

t.test('every page that a message or an alert names exists', async (t) => {
  const named = ['cli', 'events', 'src/health', 'src/api', 'src/console', 'ops/dashboards']
    .flatMap((folder) =>
      readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map((name) =>
        join(folder, name),
      ),
    )
    .filter((file) => /\.(tsx?|yaml|json)$/.test(file))
    .flatMap((file) =>
      matches(read(file).replaceAll(/^\s*(\/?\*|\/\/).*/gm, ''), /\b([a-z-]+\.md(?:#[\w-]+)?)(?![#\w])/g),
    );
  t.ok(named.includes('placement.md'), 'the messages were read');
  t.strictSame(
    named.filter((link) => !resolves('ops/docs/install.md', link)),
    [],
  );
});

t.test('the README leads to every page', async (t) => {
  const readme = read('README.md');
  t.strictSame(
    PAGES.slice(1).filter((page) => !readme.includes(`](${page})`)),
    [],
  );
});

t.test('the manual uses no retired word', async (t) => {
  t.ok(MANUAL.includes('ops/docs/settings.md'), 'the table of the README was read to its end');
  const found = (markdown: string) => retiredWordsIn(withoutCode(markdown)).map(({ found }) => found);
  t.strictSame(found('Mend the\nline. It is fixed\nby paris.'), ['line', 'Mend', 'fixed by']);
  t.strictSame(found('The command line prints `the line`: [a](lines.md)\n```\nMend it\n```\n'), []);
  for (const page of [...MANUAL, 'ops/docs/behavior.md', 'ops/docs/security-design.md'])
    t.strictSame(retiredWordsIn(withoutCode(read(page))), [], page);
});

t.test('every arctic command parses', async (t) => {
  t.strictSame(commandsIn("host# arctic a 'b;' \\\n--c; X=1 arctic d > e # arctic f"), ["a 'b;'  --c", 'd ']);
  for (const page of PAGES) {
    const text = read(page);
    const inBlocks = matches(text, BLOCK).flatMap(commandsIn);
    // The headings of cli.md give a command's usage, which is no command line.
    const prose = text.replaceAll(BLOCK, '').replaceAll(/^#.*/gm, '');
    const inProse = matches(prose, /`([^`]+)`/g).flatMap((span) => commandsIn(span.replaceAll('\n', ' ')));
    const faults = [
      ...inBlocks.map((command) => [command, faultOf(command)]),
      // A sentence may name a command without its required arguments.
      ...inProse
        .map((command) => [command, faultOf(command)])
        .filter(([, fault]) => !/'arctic [\w -]+' needs /.test(fault ?? '')),
    ];
    t.strictSame(
      faults.filter(([, fault]) => fault !== undefined),
      [],
      page,
    );
  }
});

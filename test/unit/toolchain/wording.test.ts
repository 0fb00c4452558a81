/** Keeps retired words out of the text that the agent shows to users. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { retiredWordsIn, withoutCode } from '../../../ops/docs/retired-words.ts';
import { ROOT } from '../../../ops/lab/lab.ts';

const read = (file: string): string => readFileSync(join(ROOT, file), 'utf8');
const sourcesIn = (directory: string): string[] =>
  readdirSync(join(ROOT, directory), { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.tsx?$/.test(name))
    .map((name) => join(directory, name));

const COMMENT = /\/\/.*|\/\*[\s\S]*?\*\//;
const STRING = /'((?:[^'\\\n]|\\.)*)'|"((?:[^"\\\n]|\\.)*)"|`((?:[^`\\]|\\.)*)`/;
/** Text between tags and expressions. Unlike code, it has no operators or parentheses. */
const JSX_TEXT = /(?<=[^=]>|\})(?!\s*(?:export|interface)\b)([\w\s.,…-]+)(?=<|\{)/;
const TOKEN = new RegExp([COMMENT, STRING, JSX_TEXT].map(({ source }) => source).join('|'), 'g');

/** The phrases in a source file. Single words are left out, because most of them are keys or values of the API. */
const phrasesIn = (source: string): string[] =>
  [...source.replaceAll(/ class=("[^"]*"|\{`[^`]*`\})/g, '').matchAll(TOKEN)]
    .map(([, ...groups]) => (groups.find(Boolean) ?? '').replaceAll(/\$\{[^}]*\}?/g, '_').trim())
    .filter((text) => /\w \w/.test(text));

/** Condition codes never change, and neither does a reason that released events store. */
const RELEASED = /\bservice-dials-|\bit does not answer\b/g;

const withRetiredWords = (texts: readonly string[]): string[] =>
  texts.filter((text) => retiredWordsIn(withoutCode(text)).length > 0);

t.test('strings and JSX text are checked, but comments and identifiers are not', async (t) => {
  const source = `// Mend it
    const line = dial('line', \`\${answer} is gone\`, 'no answer');
    return <p class="line now">Mend {line} the line</p>;`;
  t.strictSame(withRetiredWords(phrasesIn(source)), ['no answer', 'the line']);
});

t.test('the reference pages, dashboard and alerts use no retired word', async (t) => {
  for (const page of ['metrics', 'events', 'api', 'conditions'])
    t.strictSame(
      withRetiredWords(
        withoutCode(read(`ops/docs/${page}.md`))
          .replaceAll(RELEASED, '_')
          .split('\n'),
      ),
      [],
      page,
    );
  const label = /^ *("(title|description|legendFormat)"|summary|remedy): /;
  for (const file of ['arctic.json', 'alerts.yaml'])
    t.strictSame(
      withRetiredWords(
        read(`ops/dashboards/${file}`)
          .split('\n')
          .filter((row) => label.test(row)),
      ),
      [],
      file,
    );
});

t.test('errors, API descriptions, verdicts and the console use no retired word', async (t) => {
  const files = [
    ...['src/api', 'src/commands', 'src/console', 'events/catalogue', 'projections/verdict'].flatMap(
      sourcesIn,
    ),
    ...[
      'errors',
      'peer-settings',
      'route-settings',
      'service-settings',
      'time/period',
      'text/effect-text',
      'reasons/path',
    ].map((name) => `src/vocabulary/${name}.ts`),
    ...['text/throughput'].map((name) => `events/${name}.ts`),
  ];
  const phrases = files.flatMap((file) => phrasesIn(read(file)));
  t.ok(phrases.length > 500);
  t.strictSame(withRetiredWords(phrases), []);
});

/** Lists, invitations and times as people type and paste them. */
import t from 'tap';
import { parseArguments } from '../../../cli/parse/arguments.ts';
import { invitationFault, parseJoin } from '../../../cli/parse/invitation.ts';
import { GROUPS } from '../../../cli/table.ts';
import { checkNetwork } from '../../../src/vocabulary/net/cidr.ts';
import { checkPorts } from '../../../src/vocabulary/net/route-choice.ts';
import { itemsOf } from '../../../src/vocabulary/text/list.ts';
import { createHome } from './run-cli.ts';

const [A, B] = ['10.1.0.0/24', 'fd00:1::/64'];
const SECRET = 'sec_3vH-umns3j_i5phMICkYB--LyCjKq7YdOvlNJTVciOo';
const TOKEN = `${SECRET}@198.51.100.2:8080`;
const JOIN = { secret: SECRET, address: '198.51.100.2:8080' };

const lineOf = (...argv: string[]) => (parseArguments(argv, GROUPS) as { line: string[] }).line;
const valueIn = (line: string[], flag: string) =>
  line.find((word) => word.startsWith(`--${flag}=`))?.slice(flag.length + 3) ?? '';

t.test('a list', async (t) => {
  for (const gap of [',', ', ', ' , ', ' ', '  ', ';', '; ', '\t', '\r\n', ',\n', '\u00a0', '\uff0c'])
    t.same(itemsOf(`${A}${gap}${B}\n`), [A, B], JSON.stringify(gap));
  t.same(itemsOf(`\u201c${A} ${B}\u201d`), [A, B]);
  t.same(itemsOf('new york, a;b'), ['new york', 'a;b'], 'a name keeps its characters');
  t.same(itemsOf(`${A},,${B}`), [A, '', B], 'the gap of an unset variable stays');
  t.same(itemsOf(`${A} 10.1.x.0/24`), [A, '10.1.x.0/24'], 'a typo is an item of its own');
  t.same(checkPorts('22 80; 8000 \u2013 8100'), { ports: '22,80,8000-8100' });
  t.match(itemsOf('10.1.0.0 255.255.255.0').map(checkNetwork), [{ fault: 'write 10.1.0.0/24' }]);
  t.match(checkNetwork(`${A} 10.2.0.0/24`), { fault: 'more than one network' }, 'as in cluster.yaml');
});

t.test('a list without quotes', async (t) => {
  for (const words of [
    [`${A},`, B],
    [A, B],
    [A, ',', B],
    [A, `,${B}`],
  ]) {
    t.same(itemsOf(valueIn(lineOf('setup', '--networks', ...words), 'networks')), [A, B]);
    const line = lineOf('sites', 'update', '--networks', ...words, 'paris');
    t.same([...itemsOf(valueIn(line, 'networks')), line.at(-1)], [A, B, 'paris']);
  }
  t.equal(lineOf('services', 'update', '--fallback-peers', 'a,', 'web').at(-1), 'web');
});

t.test('an invitation that is broken at any place', async (t) => {
  for (let at = 4; at < TOKEN.length; at++) {
    const [head, tail] = [TOKEN.slice(0, at), TOKEN.slice(at)];
    const line = lineOf('setup', '--join', head, tail, '--name', 'paris');
    t.same([parseJoin(valueIn(line, 'join')), valueIn(line, 'name')], [JOIN, 'paris'], `words, ${at}`);
    t.same(parseJoin(lineOf('peers', 'add', head, tail).at(-1) ?? ''), JOIN);
    for (const gap of ['\n', '\r\n> ', '=\r\n']) t.same(parseJoin(head + gap + tail), JOIN, `text, ${at}`);
  }
});

t.test('an invitation in a sentence', async (t) => {
  for (const text of [
    `\u201c${TOKEN}\u201d`,
    `\u201e${TOKEN}\u201c`,
    `\`${TOKEN}\``,
    `<${TOKEN}>`,
    `Use ${TOKEN}.`,
    `"${TOKEN}", and call me\nAnn`,
  ])
    t.same(parseJoin(text), JOIN, text);
  for (const [text, cause] of [
    [TOKEN.replace('--', '\u2013'), 'a mail program has replaced'],
    [`${TOKEN} ${TOKEN}`, 'more than one'],
    [`${SECRET}@198.51.100.2:80800`, 'no valid HOST:PORT'],
    [TOKEN.slice(0, 30), 'incomplete'],
  ]) {
    t.equal(parseJoin(text), undefined);
    t.match(invitationFault(text), cause);
  }
});

t.test('no message shows a secret', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const [head, tail] = [TOKEN.slice(0, 25), TOKEN.slice(28)];
  for (const [argv, cause] of [
    [['setup', TOKEN], 'Write --join before'],
    [['setup', head, tail], 'Write --join before'],
    [['setup', '\u2014join', TOKEN], "Type '--join'"],
    [['peers', 'add', head, tail], 'incomplete'],
    [['status', TOKEN], 'looks like a secret'],
    [[TOKEN], 'unknown command'],
    [['history', '--since', SECRET], '--since must be'],
  ] as const) {
    const { code, stderr } = await home.run(argv);
    t.match({ code, stderr }, { code: 2, stderr: cause });
    t.notMatch(stderr, /umns3j|NJTVci/);
  }
});

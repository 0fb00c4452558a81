import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { mergeEnvironment, parseEnvironmentFile } from '../../../cli/config/environment-file.ts';
import { createHome } from '../cli/run-cli.ts';
import { CASES } from './environment-cases.ts';

const parse = (text: string, version = 257) =>
  parseEnvironmentFile(Buffer.from(text, 'latin1'), () => version);
const withA = (text: string) =>
  mergeEnvironment(Buffer.from(text, 'latin1'), { A: 'new' }, () => 252)?.toString('latin1');

t.test('a file is read as systemd reads it', async (t) => {
  for (const [text, values] of CASES) t.strictSame(parse(text).values, values, JSON.stringify(text));
  t.strictSame(parse('# \\\nA=1\n', 254).values, { A: '1' });
  t.strictSame(parse('\xef\xbb\xbfA=1\r\nexport B=secret\n# \\\nC=1\n', 253), {
    values: {},
    ignored: [
      'line 1 begins with a byte order mark',
      'line 2 is not NAME=value',
      'line 4 follows a comment that ends in a backslash',
    ],
    fault: undefined,
  });
  t.strictSame(parse('\xef\xbb\xbf# NAME=value\n').ignored, []);
});

t.test('a change takes effect and keeps the other bytes, or is refused', async (t) => {
  t.equal(withA('A=1\n# caf\xe9\nA = 2,\\\n3\nB=4'), 'A=new\n# caf\xe9\nA=new\nB=4');
  t.equal(withA('\xef\xbb\xbfA=1\r\n'), '\xef\xbb\xbfA=1\r\nA=new\r\n');
  t.equal(withA('B=1\\'), 'B=1\\\n\nA=new\n');
  for (const text of ['B="open\n', 'A="open\nB=1\n', 'B=\xe9\n']) t.equal(withA(text), undefined);
});

t.test('the commands follow the file, and name its faults', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const env = { CONFIG_DIR: join(home.directory, 'etc/arctic') };
  const file = join(env.CONFIG_DIR, 'arctic.env');
  const install = () => home.run(['agent', 'install', '--root', home.directory, '--set', 'LOG_LEVEL=debug']);
  mkdirSync(env.CONFIG_DIR, { recursive: true });
  writeFileSync(file, '\ufeffAPI_PORT=1\r\nDATA_DIR=/srv/data\r\n');
  t.match(await install(), { code: 0, stderr: /line 1 begins with a byte order mark/ });
  t.match(
    readFileSync(join(home.directory, 'etc/systemd/system/arctic.service'), 'utf8'),
    /^ReadWritePaths=\/srv\/data /m,
  );

  writeFileSync(file, 'DATA_DIR=/srv/data\n', 'utf16le');
  for (const answer of [await install(), await home.run(['backup', join(home.directory, 'copy')], { env })])
    t.match(answer, { code: 3, stderr: /systemd ignores all of/ });
  t.equal(readFileSync(file, 'utf16le'), 'DATA_DIR=/srv/data\n');
});

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { createHarness } from '../api/harness.ts';
import { createHome } from './run-cli.ts';

t.test('events tail --cursor-file', async (t) => {
  const agent = createHarness(t);
  const home = createHome();
  t.teardown(() => home.remove());
  const token = await agent.admin();
  const url = `127.0.0.1:${(await agent.listening()).port}`;
  const cursor = join(home.directory, 'cursor');
  const tail = (file: string, ...args: string[]) =>
    home.run(['events', 'tail', '--json', '--url', url, '--token', token, '--cursor-file', file, ...args]);
  const positions = async (...args: string[]) =>
    ((await tail(cursor, ...args)).stdout.match(/.+/g) ?? []).map((line) => JSON.parse(line).position);

  t.same(await positions('-n', '0'), []);
  const { head } = agent.log;
  agent.admit('one');
  agent.admit('two');
  t.same(
    await positions('-n', '0'),
    [head + 1, head + 2],
    'a run that printed nothing still marks its place',
  );
  t.same(await positions('--after', '0'), [], 'the cursor wins');

  for (const position of [3, 999]) {
    writeFileSync(cursor, `${position} evt_01JD0000000000000000000000\n`);
    t.equal((await positions()).length, agent.log.head, 'another log is printed whole');
  }

  const { signature } = (await agent.send('GET', '/v1/license', { token })).body;
  t.match((await tail(`${cursor}2`)).stdout, signature);
  const { stdout } = await tail(`${cursor}3`, '--without-license');
  t.notMatch(stdout, signature);
  t.match(stdout, '"license.installed"');

  writeFileSync(cursor, 'my notes');
  for (const file of [cursor, home.directory, join(home.directory, 'missing', 'cursor')])
    t.has(await tail(file), { code: 3, stdout: '' }, file);
  t.equal(readFileSync(cursor, 'utf8'), 'my notes');
});

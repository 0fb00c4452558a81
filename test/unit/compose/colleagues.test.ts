/** `compose apply` and `rollback` while a colleague changes the same cluster. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { exactly } from '../../patterns.ts';
import { createHarness } from '../api/harness.ts';
import { createHome, type RunOptions } from '../cli/run-cli.ts';

t.setTimeout(180_000);

const agent = createHarness(t);
const home = createHome();
t.teardown(() => home.remove());
const token = await agent.admin();
const { port } = await agent.listening();
await agent.send('PUT', `/v1/peers/${agent.identity.peerId}`, {
  token,
  body: { name: 'london', address: `127.0.0.1:${port}` },
});
await agent.send('PUT', `/v1/peers/${agent.admit('paris')}`, {
  token,
  body: { address: '127.0.0.1:9', api_access: 'internal' },
});
const made = await agent.send('POST', '/v1/credentials', {
  token,
  body: { name: 'night-shift', scopes: ['admin'] },
});
const hisToken = await agent.token(made.body.client_id, made.body.client_secret);

const file = join(home.directory, 'cluster.yaml');
const as = (token: string) => ['--url', `http://127.0.0.1:${port}`, '--token', token, '--no-color'];
const compose = (args: readonly string[], options?: RunOptions) =>
  home.run(['compose', ...args, ...as(token)], options);
const colleague = (line: string) => home.run([...line.split(' '), ...as(hisToken)]);
const yesAfter = (line: string) => () => colleague(line).then(() => 'y');
const services = async () => (await agent.send('GET', '/v1/services', { token })).body.services;
const service = (name: string, limit: number, cidrs = ['10.1.0.0/16']) => ({
  name,
  source_peer: 'london',
  target_peer: 'paris',
  on_failure: 'direct',
  qos: { bandwidth_limit_mbps: limit },
  routes: cidrs.map((dest_cidr) => ({ priority: 1, dest_cidr })),
});
const peers = [
  { name: 'london', address: `127.0.0.1:${port}` },
  { name: 'paris', address: '127.0.0.1:9', api_access: 'internal' },
];
const write = (...services: readonly object[]) =>
  writeFileSync(file, JSON.stringify({ version: 'v1', peers, services }));

t.test('the log names the credential and the file, and nothing of the machine', async (t) => {
  write(service('web', 10));
  t.match(await compose(['apply', file, '--yes']), { code: 0 });
  t.match(agent.log.read({ types: ['cluster.lock_acquired'] }), [
    { data: { holder: /^london-admin$/, purpose: /^compose apply cluster\.yaml, run cor_\w+$/ } },
  ]);
});

t.test('a change between the plan and the yes leads to a new plan and a new question', async (t) => {
  write(service('web', 20));
  const declined = await compose(['apply', file], {
    answers: [yesAfter('services update web --on-failure reject'), 'n'],
  });
  t.match(declined, {
    code: 1,
    stdout:
      /on_failure: reject -> direct\n +! undoes a change by night-shift at [\d: -]+ UTC: service web .*reject/,
    stderr: /The cluster changed after the plan was shown.*not confirmed\. Nothing was changed/s,
  });
  t.match(await services(), [{ on_failure: 'reject', bandwidth_limit_mbps: 10 }]);

  const agreed = await compose(['apply', file], {
    answers: [yesAfter('routes add --service web --priority 1 --dest-cidr 10.2.0.0/16'), 'y'],
  });
  t.match(agreed, { code: 0, stdout: /by night-shift .*route 2 added to web/ });
  t.match(await services(), [{ on_failure: 'direct', bandwidth_limit_mbps: 20, route_count: 1 }]);

  const rollback = await compose(['rollback'], {
    answers: [yesAfter('services update web --bandwidth-limit 99'), 'n'],
  });
  t.match(rollback, { code: 1, stdout: /20 -> 10.*99 -> 10.*by night-shift/s });
  t.match(await services(), [{ bandwidth_limit_mbps: 99 }]);

  const unrelated = await compose(['apply', file], {
    answers: [yesAfter('services create --name other --target-peer paris')],
  });
  t.equal(unrelated.code, 0, 'a change that leaves the plan as it is needs no second question');
});

t.test('a plan names the author of a deletion that it would undo', async (t) => {
  for (const [line, text] of [
    ['routes delete 1 --service web --yes', /route 1 of web deleted/],
    ['services delete web --yes', /service web deleted/],
  ] as const) {
    await colleague(line);
    t.match(
      JSON.parse((await compose(['diff', file, '--json'])).stdout).changes,
      exactly([{ undoes: [{ actor: 'night-shift', text }] }]),
    );
  }
});

t.test('a rollback undoes an apply of more events than one page holds', async (t) => {
  const before = await services();
  write(
    ...[1, 2, 3, 4, 5, 6].map((n) =>
      service(
        `site-${n}`,
        0,
        Array.from({ length: 200 }, (_, net) => `10.${n}.${net}.0/24`),
      ),
    ),
  );
  t.match(await compose(['apply', file, '--yes']), { code: 0 });
  t.match(await compose(['rollback', '--yes']), { code: 0, stdout: /0 to add, 0 to change, 6 to remove/ });
  t.same(await services(), before);
});

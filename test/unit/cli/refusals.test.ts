/** The sentences of common refusals. test/e2e/operator provokes the same ones on real agents, and checks their codes. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { matchSnapshot } from '../../snapshot.ts';
import { createTranscript } from '../../transcript.ts';
import { createHarness } from '../api/harness.ts';
import { createHome } from './run-cli.ts';

const DAY_MS = 86_400_000;

function operatorOf(t: Test) {
  const home = createHome();
  t.teardown(() => home.remove());
  const transcript = createTranscript();
  const run = (line: string, env = {}) =>
    home.run(
      line.split(' ').map((word) => word.replace(/^\.\//, `${home.directory}/`)),
      { env },
    );
  return {
    run,
    write: (name: string, text: string) => writeFileSync(join(home.directory, name), text),
    async refused(line: string, env = {}) {
      t.not(transcript.add(`$ arctic ${line}`, await run(line, env)).code, 0, line);
    },
    snapshot: (name: string) => matchSnapshot(t, `refusals/${name}`, transcript.take()),
  };
}

const addressOf = async (agent: ReturnType<typeof createHarness>) =>
  `127.0.0.1:${(await agent.listening()).port}`;

t.test('refusals of an agent, and of compose on bare agents', async (t) => {
  const { run, write, refused, snapshot } = operatorOf(t);
  const [agent, stranger] = [createHarness(t), createHarness(t)];
  const url = `--url http://${await addressOf(agent)}`;
  for (const [name, license] of Object.entries({
    good: agent.license({ nodes: 2, services: 1, days: 5 }),
    small: agent.license({ nodes: 1 }),
    expired: agent.license({ days: 0.5 }),
    other: agent.license({ customer: 'cust_other' }),
    strange: stranger.license(),
  }))
    write(`${name}.json`, JSON.stringify(license));
  agent.clock.advance(DAY_MS);

  await refused(`peers list ${url}`);
  for (const name of ['strange', 'expired']) await refused(`bootstrap ${url} --license-file ./${name}.json`);
  snapshot('bare-agent');

  const peers = `[{ name: london, address: "${await addressOf(agent)}" }, { name: rome, address: "${await addressOf(stranger)}" }]`;
  write('cluster.yaml', `version: v1\npeers: ${peers}\n`);
  for (const name of ['nowhere', 'small', 'good'])
    await refused(`compose apply ./cluster.yaml --yes --license-file ./${name}.json`);
  snapshot('compose');

  await run('peers add paris.example:8080 --name paris');
  await run('services create --name web --target-peer paris');
  const reader = JSON.parse((await run('credentials create --scopes peers.read --json')).stdout);
  const { client_id } = Object.values(JSON.parse((await run('config view --json')).stdout).clusters)[0];
  await refused('services list', { ARCTIC_TOKEN: await agent.token(reader.client_id, reader.client_secret) });
  for (const line of [
    'peers list --token nonsense',
    'services get svc_01JD0000000000000000000000',
    'services update web --target-peer london',
    'services create --name one-too-many --target-peer paris',
    'routes add --service web --priority 1 --dest-cidr 10.7.0.1/16',
    `bootstrap ${url} --license-file ./good.json`,
    'license install ./other.json',
    `credentials revoke ${client_id} --yes`,
  ])
    await refused(line);
  agent.clock.advance((5 + 14) * DAY_MS);
  await refused('peers invite');
  snapshot('member');
});

t.test('limits of a compose file', async (t) => {
  const { write, refused, snapshot } = operatorOf(t);
  for (const [name, text] of Object.entries({
    'long-list': `[${'a,\n'.repeat(10_001)}]`,
    'many-keys': Array.from({ length: 1_000 }, (_, at) => `k${at}: 1\n`).join(''),
    deep: '['.repeat(40),
    'long-value': `version: ${'a'.repeat(8_193)}`,
    large: ' '.repeat(8 * 2 ** 20 + 1),
  })) {
    write(name, text);
    await refused(`compose validate ./${name}`);
  }
  snapshot('compose-limits');
});

/** Connected sites beside 1.9.0, which knows no sites. It must never take a route that names a site for a route to anywhere. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { CLIENT_NETWORK, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { serve } from '../scenes/watched-line.ts';
import { agreement } from './mixed-cluster.ts';

const HOSTS = ['entry', 'exit', 'spare'];
const [CLIENT, EXIT] = ['10.91.1.2', '10.91.3.1'];

t.test('a third member runs 1.9.0', { timeout: 900_000 }, async (t) => {
  const [released, current] = [await releaseCommand('1.9.0'), arcticCommand()];
  const env = { HEARTBEAT_SECONDS: '1' };
  const { lab, member, members } = await createCluster({
    env,
    agents: HOSTS,
    programOf: async ({ name }) => (name === 'spare' ? released : current),
  });
  t.teardown(() => lab.destroy());
  const memberAt = (host: string) => member(HOSTS.indexOf(host));
  const get = async (host: string, path: string) => JSON.parse(await callerOf(memberAt(host))('GET', path));
  const attempt = (line: string, program: readonly string[] = current, host = 'exit', check = false) =>
    lab.exec(host, [...program, ...line.split(' ')], {
      env: { ...operatorEnvironment(lab.host(host)), ARCTIC_TOKEN: memberAt(host).token },
      check,
      timeout: 120_000,
    });
  const run = (line: string, program: readonly string[] = current, host = 'exit') =>
    attempt(line, program, host, true);
  const agree = () => agreement(members);
  const alarmsAt = async (host: string) =>
    (await get(host, '/v1/cluster/status')).conditions
      .filter(({ severity }) => severity !== 'info')
      .map(({ code, subject }) => `${code} ${subject}`);
  const routesAt = async (host: string) =>
    (await get(host, '/v1/services')).services.flatMap(({ routes }) => routes);
  async function restartEntry(program: readonly string[]): Promise<void> {
    await lab.agents.findLast(({ host }) => host.name === 'entry')?.stop();
    await lab.startAgent('entry', { env, program });
    await agree();
  }
  const { gives } = await serve(lab);
  const sees = async (address: string) => (await gives(address, 'tcp')) && gives(address, 'udp');

  await agree();
  const before = await alarmsAt('spare');
  await run(`sites create hq --gateways exit --networks ${SERVER_NETWORK.ipv4}`);
  await run(`sites create paris --gateways entry --networks ${CLIENT_NETWORK.ipv4}`);
  await run('sites connect');
  await run(`sites update paris --networks ${CLIENT_NETWORK.ipv4},10.92.1.0/24`);
  // This service shows the exit's address, so the server can tell whether it carries the traffic.
  await run('services create --name web --source-peer entry --target-peer exit');
  await run(`routes add --service web --source-cidr ${CLIENT_NETWORK.ipv4} --dest-site hq`);

  await t.test('it shares the cluster', async (t) => {
    t.ok(await agree(), 'with the same digest');
    t.ok(await sees(EXIT));
    t.strictSame(await routesAt('spare'), []);
    t.strictSame(
      await alarmsAt('spare'),
      [...before, ...['entry-hq', 'exit-paris', 'web'].map((name) => `service-without-route ${name}`)],
      'it misses the routes, as behavior.md says, and raises no other alarm',
    );
    const { story } = JSON.parse((await run('status --json')).stdout);
    t.notMatch(JSON.stringify(story), 'service-without-route', 'the hub does not repeat that');
    t.match(await attempt('drift', released, 'spare'), { code: 0 });
  });

  await t.test('it takes no part in sites', async (t) => {
    await run('services create --name from-old --source-peer spare --target-peer exit');
    await run('services create --name to-old --target-peer spare');
    for (const line of [
      'sites create rome --gateways spare --networks 10.93.0.0/24',
      'sites update paris --gateways entry,spare',
      'routes add --service from-old --dest-site hq',
      'routes add --service to-old --source-site hq --dest-cidr 10.94.0.0/24',
      'services update web --target-peer spare',
      'services update web --fallback-peers spare',
    ]) {
      const { code, stderr } = await attempt(line);
      t.not(code, 0, line);
      t.match(stderr, /peer\s+spare\s+runs/);
    }
    for (const name of ['from-old', 'to-old']) await run(`services delete ${name} --yes`);
    await agree();
  });

  await t.test('it verifies an export with sites', async (t) => {
    const fileOf = (name: string) => join(lab.directory, `audit.${name}`);
    // The report comes first: its export must not be older.
    for (const format of ['report', 'jsonl', 'csv'])
      await run(`audit export --format ${format} --file ${fileOf(format)}`);
    // A bundle has the format of the program that wrote it, and the release knows only its own.
    await run(`audit export --all --file ${fileOf('new.tar.gz')}`);
    await run(`audit verify ${fileOf('new.tar.gz')}`);
    t.match(await attempt(`audit verify ${fileOf('new.tar.gz')}`, released), {
      code: 1,
      stdout: /by a newer Arctic/,
    });
    t.match(await attempt(`audit export --all --file ${fileOf('tar.gz')}`, released), { code: 0 });
    for (const files of [
      ...['jsonl', 'csv', 'tar.gz'].map(fileOf),
      `${fileOf('report')} --against ${fileOf('jsonl')}`,
    ])
      for (const program of [current, released]) {
        const { code, stdout, stderr } = await attempt(`audit verify ${files}`, program);
        t.equal(code, 0, files, { stdout, stderr });
      }
  });

  await t.test('its compose changes nothing', async (t) => {
    const state = async () => [
      await routesAt('exit'),
      (await get('exit', '/v1/cluster/status')).projection_digest,
    ];
    const wanted = await state();
    const file = join(lab.directory, 'cluster.yaml');
    for (const from of ['spare', 'exit']) {
      writeFileSync(file, (await run('compose export', released, from)).stdout);
      for (const to of ['spare', 'exit']) {
        const printed = await attempt(`compose apply ${file} --yes`, released, to);
        await agree();
        t.strictSame(await state(), wanted, `exported at ${from}, and applied at ${to}`, printed);
      }
    }
    // Its export omits the services that seem to have no route, and its rollback would bring this route back without the site.
    await run('routes add --service web --source-cidr 10.92.1.0/24 --dest-site hq');
    await run('routes delete 2 --service web --yes');
    writeFileSync(file, (await run('compose export', released, 'spare')).stdout);
    for (const line of [`compose apply ${file} --prune --yes`, 'compose rollback --yes']) {
      const printed = await attempt(line, released);
      t.match(printed, { code: 2, stderr: /routes that name sites/ }, line);
      t.strictSame(await routesAt('exit'), wanted[0]);
    }
  });

  await t.test('a gateway is downgraded by force', async (t) => {
    await restartEntry(released);
    t.strictSame(await routesAt('entry'), []);
    await eventually('the gateway has its rules', () => run('drift', released, 'entry'));
    t.ok(await sees(CLIENT), 'the source network alone captures nothing');
    await eventually('the hub names it', async () =>
      (await alarmsAt('exit')).includes('peer-ignores-routes entry'),
    );
    await restartEntry(current);
    t.ok(await sees(EXIT), 'an upgrade brings the route back');
    await eventually(
      'the alarm ends',
      async () => !(await alarmsAt('exit')).includes('peer-ignores-routes entry'),
    );
  });
});

/** Dry runs, the question before traffic loses its encryption, and the use of routes: the command line against the real API. */
import t, { type Test } from 'tap';
import { flagLetters } from '../../../cli/parse/service-settings.ts';
import { GROUPS } from '../../../cli/table.ts';
import { createHarness } from '../api/harness.ts';
import { createHome, type RunOptions } from './run-cli.ts';

t.setTimeout(180_000);

async function makeCluster(t: Test, version?: string) {
  const flows: { serviceId: string; text: string }[] = [];
  const found = { key: '', service_id: '' };
  const agent = createHarness(t, {
    version,
    networks: [{ interface: 'lan0', address: '10.1.0.1', cidr: '10.1.0.0/24', leads_to: [] }],
    counted: () => ({ services: [], clients: [], lines: [], flows: flows.splice(0) }),
    findRoute: () => found,
    // No other member is dialed.
    peerState: () => 'unreachable',
  });
  const home = createHome();
  t.teardown(() => home.remove());
  const token = await agent.admin({ nodes: 9 });
  for (const name of ['paris', 'rome']) agent.admit(name);
  const { port } = await agent.listening();
  const env = { ARCTIC_URL: `http://127.0.0.1:${port}`, ARCTIC_TOKEN: token };
  const run = (line: string, options: RunOptions = {}) =>
    home.run(line.split(' '), { env: { ...env, NO_COLOR: '1' }, ...options });
  await run('services create --name web --target-peer paris');
  await run('routes add --service web --priority 100 --dest-cidr 10.2.0.0/16,10.3.0.0/16');
  const [route] = agent.log.read({ types: ['route.added'] });
  const service = agent.log.read({ types: ['service.created'] })[0]?.entity ?? '';
  Object.assign(found, { key: route?.entity, service_id: service });
  /** Starts the measurements, in which route 1 carries 40 GB, two minutes before their end. */
  async function measure(): Promise<void> {
    await agent.measurements.start();
    flows.push({ serviceId: service, text: '0a010002 0a020002 6 443 40000000000,' });
    for (const ms of [10_000, 120_000]) {
      agent.clock.advance(ms);
      await agent.measurements.read();
    }
  }
  return { agent, token, service, run, measure };
}

t.test('every command with --dry-run shows its effect and changes nothing', async (t) => {
  const { agent, run } = await makeCluster(t, 'v2.0.0');
  for (const name of ['oslo-2', 'bergen', 'bodo']) agent.admit(name);
  const upgrades = agent.views.peers.list().map(({ id }) => ({
    type: 'peer.updated',
    entity: id,
    data: { version: '2.0.0' },
  }));
  agent.log.append(upgrades, { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' });
  await run('sites create hq --gateways first --networks 10.1.0.0/24');
  await run('sites create bergen --networks 172.16.1.0/24,172.16.8.0/24');
  await run('sites create bodo --networks 172.16.3.0/24');
  await run('sites connect');
  await run('sites update bergen --remove-networks 172.16.8.0/24');
  await run('access deny --from all --to 10.3.0.9');
  await run('access deny --from hq --to internet --log-only');
  const closed = /rejected: any -> 172\.16\.1\.0\/24/;
  const gone =
    /rejected: any -> 10\.2\.0\.0\/16 at \S+\n +to paris \(web, reject\) -> rejected .*no gateway connects it[\s\S]*A specific route/;
  const lines: Readonly<Record<string, readonly [string, RegExp]>> = {
    'routes add': [
      '--service web --priority 1 --dest-cidr 10.0.0.0/8',
      /newly carried: any -> 10\.0\.0\.0\/8 at \S+, except .*to 10\.1\.0\.0\/24/,
    ],
    'routes update': [
      '1 --service web --dest-cidr 10.2.0.0/17',
      /rejected: any -> 10\.2\.0\.0\/16 at \S+, except to 10\.2\.0\.0\/17/,
    ],
    'routes delete': ['1 --service web', gone],
    'services create': [
      '--target-peer rome',
      /^Effect on traffic: none\.\n\nDry run: nothing was changed\.\n$/,
    ],
    'services update': ['web --on-failure direct', /unencrypted in an outage: any -> 10\.2\.0\.0\/16/],
    'services reverse': [
      'web',
      /newly carried: 10\.2\.0\.0\/16 -> 10\.1\.0\.0\/24 at paris[\s\S]*networks of paris are unknown/,
    ],
    'services delete': ['web', gone],
    'access deny': [
      '--from hq --to 10.2.0.0/24',
      /rejected: any -> 10\.2\.0\.0\/24 at .*\n.*denied by access rule 3/,
    ],
    'access allow': [
      '--from hq --to all --ports 22',
      /newly carried: any -> 10\.3\.0\.9\/32 \(TCP 22; UDP 22\)/,
    ],
    'access block': ['--from hq --to 10.2.0.0/24', /rejected: any -> 10\.2\.0\.0\/24 at/],
    'access enforce': ['2', /rejected: any -> 1\.0\.0\.0\/8 and \d+ more networks at/],
    'access delete': ['1', /newly carried: any -> 10\.3\.0\.9\/32 at/],
    'sites create': ['oslo-2 --networks 172.16.2.0/24', /newly carried: any -> 172\.16\.2\.0\/24 at bergen/],
    'sites update': ['bergen --networks 172.16.9.0/24', closed],
    'sites delete': ['bergen', closed],
    'sites close': ['bergen', closed],
    'sites connect': ['--branches-reach hub', /Dry run: nothing was changed/],
    'sites link': ['bergen bodo', /different exit: any -> 172\.16\.3\.0\/24 at bergen/],
    'sites rename': ['bergen molde', /^Effect on traffic: none/],
    'sites unlink': ['bergen bodo', /^Effect on traffic: none/],
    'sites disconnect': ['--yes', closed],
    'sites release': ['172.16.8.0/24', /unencrypted: any -> 172\.16\.8\.0\/24/],
    'peers add': ['oslo.example:8080', /^Dry run: would add oslo/],
    'peers update': ['paris --name paris', /the command would change nothing/],
    'peers delete': ['paris', /rejected: any -> 10\.2\.0\.0\/16.*\n.*-> rejected \(web has no exit\)/],
    'peers replace': ['paris rome', /different exit: any -> 10\.2\.0\.0\/16.*\n.*-> to rome/],
    'peers remove-self': ['--yes', gone],
    'cluster rewind': ['--members', /Dry run: nothing was changed/],
  };
  const flagged = GROUPS.flatMap(({ commands }) => commands).filter(
    ({ name, flags }) => !name.startsWith('compose') && flags?.some((flag) => flag.name === 'dry-run'),
  );
  t.strictSame(flagged.map(({ name }) => name).sort(), Object.keys(lines).sort());
  const { head } = agent.log;
  for (const [name, [rest, wanted]] of Object.entries(lines)) {
    const { code, stdout, stderr } = await run(`${name} ${rest} --dry-run`);
    t.match([code, stdout], [0, wanted], `${name} ${stderr}`);
    t.equal(agent.log.head, head);
  }
  t.match(await run('routes delete 9 --service web --dry-run'), {
    code: 1,
    stderr: /^Error: service \S+ has no route 9; .*\n$/,
  });
  t.match(JSON.parse((await run('routes delete 1 --service web --dry-run --json')).stdout), {
    dry_run: true,
    count: 1,
    effect: {
      counts: { refused: 1 },
      changes: [{ dest_cidr: '10.2.0.0/16', after: { outcome: 'refused' } }],
    },
  });
});

t.test('a dry run neither uses nor spends an idempotency key, and needs to read services', async (t) => {
  const { agent, token, service } = await makeCluster(t);
  const body = { changes: [{ kind: 'delete_route', service_id: service, id: 1 }] };
  const send = (path: string) =>
    agent.send('POST', path, { token, body, headers: { 'idempotency-key': '"one"' } });
  t.match((await send('/v1/dry-run/changes')).body, { count: 1, effect: { counts: { refused: 1 } } });
  t.match((await send('/v1/changes')).body, { count: 1 });
  t.equal((await agent.send('GET', `/v1/services/${service}`, { token })).body.routes.length, 1);
  t.equal((await send('/v1/dry-run/changes')).status, 404, 'the route is gone');

  async function tokenWith(...scopes: string[]): Promise<string> {
    const made = await agent.send('POST', '/v1/credentials', { token, body: { scopes } });
    return agent.token(made.body.client_id, made.body.client_secret);
  }
  const path = `/v1/dry-run/services/${service}`;
  for (const scope of ['services.read', 'services.write'])
    t.equal((await agent.send('DELETE', path, { token: await tokenWith(scope) })).status, 403, scope);
  t.strictSame(agent.log.read({ types: ['credential.refused'] }), []);
  const blind = await agent.send('DELETE', path, {
    token: await tokenWith('services.read', 'services.write'),
  });
  t.match(blind.text, '10.3.0.0/16');
  t.notMatch(blind.text, 'paris', 'the names of peers need peers.read');
  t.equal((await agent.send('DELETE', `${path}?networks=peer_1+lan`, { token })).status, 400);
});

t.test('a person is asked before traffic loses its encryption, and a script gets a note', async (t) => {
  const { agent, run, measure } = await makeCluster(t);
  await measure();
  const move = 'routes update 1 --service web --dest-cidr 10.20.0.0/16';
  t.match(await run(move, { answers: ['n'] }), {
    code: 1,
    stderr: /stays blocked from the default route.*\nMake this change\?/,
  });
  await run('services update web --on-failure direct');
  const { head } = agent.log;
  t.match(await run(move, { answers: ['n'] }), {
    code: 1,
    stderr:
      /route web\/1: 40 GB in 2 minutes, last used .*\n[\s\S]*Traffic will be bypassed, NOT encrypted\. Make this change\? \[y\/N\]/,
  });
  t.equal(agent.log.head, head);
  t.match(await run('routes update 1 --service web --priority 5', { answers: [] }), {
    code: 0,
    stderr: /^$/,
  });
  t.match(await run('routes delete 2 --service web', { answers: ['y'] }), {
    code: 0,
    stderr:
      /^Effect on traffic:[^?]*Traffic will be bypassed, NOT encrypted\. Delete route 2 of service web\? \[y\/N\] $/,
  });
  t.match(await run(move), {
    code: 0,
    stderr: /^Note: traffic will be bypassed, NOT encrypted: any -> 10\.2\.0\.0\/16 at .*40 GB.*\n$/,
  });
  t.match(
    (await run(`replay --diff-with ${head}`)).stdout,
    /Effect on traffic:\n {2}! unencrypted: any -> 10\./,
  );
  t.match(
    (await run('compose rollback --dry-run')).stdout,
    /! unencrypted: any -> 10\.20\.0\.0\/16[\s\S]*\+ newly carried: any -> 10\.2\.0\.0\/16/,
  );
});

t.test('routes list tells unused routes from unknown ones', async (t) => {
  const { run, measure } = await makeCluster(t);
  await run('services create --name far --source-peer rome --target-peer paris --on-failure direct');
  await run('routes add --service far --priority 1 --dest-cidr 10.9.0.0/16');
  await measure();
  const { stdout } = await run('routes list --usage');
  t.match(stdout, /10\.2\.0\.0\/16 +40 GB in 2 minutes +last used/);
  t.match(stdout, /10\.3\.0\.0\/16 +0 B in 2 minutes +unused for at least 2 minutes/);
  t.match(stdout, /10\.9\.0\.0\/16 +unknown +unknown/);
  const unused = await run('routes list --unused 124s --json');
  t.match(JSON.parse(unused.stdout), { length: 1, 0: { dest_cidr: '10.3.0.0/16' } });
  t.match(unused.stderr, 'the use of the routes at rome is unknown');
  t.match(await run('routes list --unused 90d'), {
    code: 0,
    stdout: /^$/,
    stderr: /No route is known to be unused for 90 days/,
  });
  t.equal((await run('routes list --unused 90')).code, 2);
});

t.test('reject in one direction names the bypass of the other', async (t) => {
  const { agent, run } = await makeCluster(t);
  await run(
    `services create --name back --source-peer paris --target-peer ${agent.log.origin} --on-failure direct`,
  );
  const { stderr } = await run('services update web --on-failure reject');
  const [, command = ''] = /service back .*'arctic (.*)'/s.exec(stderr) ?? [];
  t.match(await run(command), { code: 0, stdout: /back.*reject/s });
  t.notMatch((await run('services update web --on-failure reject')).stderr, 'other direction');
});

t.test('the flags of a service tell its class', async (t) => {
  const flags = ['high', 'normal', 'low'].map((traffic_class) =>
    flagLetters({ keep_source: true, traffic_class }),
  );
  t.strictSame(flags, ['KC+', 'K', 'KC-']);
});

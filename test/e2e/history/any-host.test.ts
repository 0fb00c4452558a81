/** Paris answers for sydney and london, which carry the traffic. */
import t from 'tap';
import { readVersion } from '../../../src/version.ts';
import { eventually, obtainToken } from '../scenes/cluster.ts';
import { createSite } from './three-hosts.ts';

t.test('any host answers for the cluster', { timeout: 300_000 }, async (t) => {
  const { lab, agents, arctic, call, filter, start } = await createSite(t);
  const paris = async (line: string) => {
    const result = await arctic('paris', ...line.split(' '));
    t.comment(`$ arctic ${line}\n${result.stdout}${result.stderr}exit ${result.code}`);
    return result;
  };
  const shows = (line: string, pattern: RegExp) =>
    eventually(
      `${line} shows ${pattern}`,
      async () => {
        const result = await paris(line);
        return pattern.test(result.stdout) && result;
      },
      90_000,
    );
  await shows('services list', /web .* applied\n.*payroll .* applied\n/);
  await lab.exec('sydney', ['ip', 'rule', 'del', 'pref', '92']);
  // A packet of the client may meet the gap. The traffic then differs for some seconds after the repair.
  const repaired = /Host sydney\n(.*no difference\n)+ +Repaired since[\s\S]*ip rule 92[\s\S]*london: no diff/;
  t.match(await shows('drift --all', repaired), {
    code: 0,
    stdout: /^Host paris: no difference\n/,
  });
  t.match(await paris('drift'), { code: 0, stdout: /^Host paris\n/ });

  await agents.london.stop();
  await eventually(
    'sydney notices',
    async () => (await call('sydney', 'GET', '/v1/services')).services[0].unreachable ?? false,
    60_000,
  );
  const { client_id, client_secret } = await call('paris', 'POST', '/v1/credentials', {
    scopes: ['services.read'],
  });
  const narrow = await obtainToken(agents.paris, client_id, client_secret);
  await shows(`services list --token ${narrow}`, /web .* bypassed\n.*payroll .* rejected\n/);
  t.match(await paris('services get web'), {
    code: 0,
    stdout: /Traffic: +bypassed and NOT encrypted since .*: exit down/,
  });
  t.match(await paris('history payroll --since 2m'), {
    code: 0,
    stdout: /\nIncidents\n[\s\S]* and ongoing, .* (rejected: exit down|exit down .*\n(.*\n)*.* rejected\n)/,
  });
  t.match(await paris('status --all'), {
    code: 4,
    stdout:
      /critical: london is down since [\s\S]*rejected: payroll[\s\S]*web: sydney -> london, 1 route, bypassed and NOT encrypted[\s\S]*on sydney: ip rule 92/,
  });
  const version = readVersion();
  t.match(
    (await paris('status --all')).stdout,
    new RegExp(`^Versions:\\n +${version}: (\\w+, ){2}\\w+$`, 'm'),
  );
  t.match((await paris('peers list')).stdout, new RegExp(` london .* ${version}$`, 'm'));
  t.match(
    (await paris('peers get london')).stdout,
    new RegExp(`^Version: +${version}\\nRevision: +\\d+$`, 'm'),
  );
  const recovery = `--recovery-token-file ${agents.paris.configDir}/recovery.token`;
  t.match(await paris(`services list ${recovery}`), {
    code: 0,
    stdout: /web .* unknown\n/,
    stderr: 'valid on one host only',
  });
  t.notMatch(agents.sydney.process.output(), 'recovery token was refused', 'the token stays on its host');
  t.match(await paris('history web --since 1'), {
    code: 0,
    stdout: 'Unknown at sydney: a log position is specific to one host',
  });

  agents.sydney.kill();
  await agents.sydney.stop();
  await start('sydney');
  t.match(
    (await paris('history web')).stdout,
    /exit down[\s\S]*bypassed and NOT encrypted[\s\S]*agent crashed\n.*unknown, probably NOT encrypted\n/,
  );
  t.match((await paris('history sydney --peer sydney')).stdout, 'ended uncleanly; last known alive at');

  await filter('drop');
  const silent = /sydney.*(no response within|not reachable)/;
  const [list, history, drift] = await Promise.all(
    ['services list --json', 'history 10.91.3.2', 'drift --all --json'].map(paris),
  );
  t.match(list, { code: 0, stderr: silent });
  t.match(JSON.parse(list?.stdout ?? ''), [
    { status: { firewall: { state: 'applied' } }, entry: { name: 'sydney', state: null } },
  ]);
  t.match(history, { code: 0, stdout: silent });
  t.equal(drift?.code, 4);
  t.match(JSON.parse(drift?.stdout ?? ''), {
    drift: false,
    complete: false,
    members: [{ error: null }, { answer: null }, { answer: null }],
  });
});

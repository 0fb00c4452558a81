/** Paris answers for sydney and london, which carry the traffic. test/simulation/cluster/outage.test.ts has the screens. */
import t from 'tap';
import { readVersion } from '../../../src/version.ts';
import { applied } from '../scenes/barrier.ts';
import { eventually, obtainToken } from '../scenes/cluster.ts';
import { createSite } from './three-hosts.ts';

const byName = (rows) => Object.fromEntries(rows.map((row) => [row.name, row]));

t.test('any host answers for the cluster', { timeout: 300_000 }, async (t) => {
  const { lab, agents, members, arctic, call, filter, start } = await createSite(t);
  const paris = async (line: string) => {
    const { code, stdout, stderr } = await arctic('paris', ...line.split(' '), '--json');
    if (stdout === '') throw new Error(`arctic ${line}: ${stderr}`);
    return { code, json: JSON.parse(stdout) };
  };
  const trafficOf = (services) => services.map(({ verdict }) => verdict.traffic).join();
  const untilTraffic = (wanted: string) =>
    eventually(
      `the traffic at sydney is ${wanted}`,
      async () => trafficOf((await call('sydney', 'GET', '/v1/services')).services) === wanted,
      90_000,
    );
  const ofRule = ({ item }) => item.startsWith('ip rule 92');

  await applied(members);
  await untilTraffic('carried,carried');
  t.equal(trafficOf((await paris('services list')).json), 'carried,carried');
  await lab.exec('sydney', ['sh', '-c', 'nft add table inet docker & ip rule del pref 92; wait']);
  await eventually(
    'the repair',
    async () => (await call('sydney', 'GET', '/v1/drift')).repaired.some(ofRule),
    60_000,
  );
  await applied(members);
  // A packet of the client may meet the gap. The traffic then differs for some seconds after the repair.
  const all = await eventually(
    'no host differs',
    async () => {
      if ((await call('sydney', 'GET', '/v1/drift')).drift) return false;
      const { code, json } = await paris('drift --all');
      return code === 0 && json;
    },
    90_000,
  );
  t.has(all, { drift: false, complete: true });
  t.equal(byName(all.members).sydney.answer.repaired.find(ofRule).by, null, 'nft is not blamed for a rule');
  t.has(await paris('drift'), { code: 0, json: { host: 'paris', repaired_count: 0 } });

  await agents.london.stop();
  await untilTraffic('direct,refused');
  const { client_id, client_secret } = await call('paris', 'POST', '/v1/credentials', {
    scopes: ['services.read'],
  });
  const narrow = await obtainToken(agents.paris, client_id, client_secret);
  await eventually('sydney knows the credential', () => obtainToken(agents.sydney, client_id, client_secret));
  t.equal(trafficOf((await paris(`services list --token ${narrow}`)).json), 'direct,refused');
  t.has(await paris('services get web'), {
    code: 0,
    json: { verdict: { traffic: 'direct', cause: 'exit_down' } },
  });
  t.has(
    (await paris('history payroll --since 2m')).json.periods.find(
      ({ traffic, until }) => traffic === 'refused' && until === null,
    ),
    { cause: 'exit_down' },
  );
  const status = await paris('status --all');
  t.equal(status.code, 4);
  t.has(
    status.json.story.incidents.find(({ sites }) => sites.includes('london')),
    { severity: 'critical', until: null },
  );
  const { sydney } = byName(status.json.members);
  t.equal(trafficOf(sydney.answer.services), 'direct,refused');
  t.ok(sydney.answer.activity.repaired.some(ofRule));
  t.same(
    status.json.cluster.peers.map(({ agent_version }) => agent_version),
    Array(3).fill(readVersion()),
    'also of the host that is down',
  );
  const alone = await paris(`services list --recovery-token-file ${agents.paris.configDir}/recovery.token`);
  t.same([alone.code, trafficOf(alone.json)], [0, 'unknown,unknown']);
  t.notMatch(
    agents.sydney.process.output(),
    /level=warn .* path=\/v1\/services/,
    'the token stays on its host',
  );
  const byPosition = await paris('history web --since 1');
  t.match(
    byPosition,
    { code: 0, json: { entries: [{ name: 'sydney', error: /\w/ }] } },
    "a position is one host's",
  );

  agents.sydney.kill();
  await agents.sydney.stop();
  await start('sydney');
  const periods = await eventually(
    'the copy at paris has the crash',
    async () => {
      const { periods } = (await paris('history web')).json;
      return periods.some(({ cause }) => cause === 'agent_crashed') && periods;
    },
    90_000,
  );
  for (const [traffic, cause] of [
    ['direct', 'exit_down'],
    ['unknown', 'agent_crashed'],
  ])
    t.ok(
      periods.some((one) => one.traffic === traffic && one.cause === cause),
      cause,
    );
  t.ok(
    (await paris('history sydney --peer sydney')).json.events.some(({ type }) => type === 'agent.crashed'),
  );

  await filter('drop');
  const [list, history, drift] = await Promise.all(
    ['services list', 'history 10.91.3.2', 'drift --all'].map(paris),
  );
  t.match(list, {
    code: 0,
    json: [
      { status: { firewall: { state: 'applied' } }, entry: { name: 'sydney', state: null, error: /\w/ } },
    ],
  });
  t.has(
    history,
    { code: 0, json: { entries: [{ name: 'sydney', error: null }] } },
    'the past comes from the copy',
  );
  t.match(drift, {
    code: 4,
    json: { drift: false, complete: false, members: [{ error: null }, { answer: null }, { answer: null }] },
  });
});

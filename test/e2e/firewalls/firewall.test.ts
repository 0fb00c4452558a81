/** An agent's rules beside those of other programs: foreign marks, the owner flag, a crash, and OBSERVE_ONLY. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { read } from '../scenes/answers.ts';
import { createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';
import { serve } from '../scenes/watched-line.ts';

const HOOKS = ['filter hook prerouting', 'filter hook input', 'filter hook forward', 'route hook output'];
const [CLIENT, ENTRY, EXIT] = ['10.91.1.2', '10.91.2.1', '10.91.3.1'];

const { lab, member } = await createCluster({ env: { PATH: '' }, forwardRules: 'skip' });
t.teardown(() => lab.destroy());
const entry = member(0);
const site = siteOf(lab, entry, member(1));
const { gives } = await serve(lab);
await site.route();
const seenFrom = (host: string) => site.ask('10.91.3.2', 7000, host);

t.test("traffic is carried although an intrusion detector sets bits of Arctic's marks", async (t) => {
  const chains = HOOKS.map(
    (hook, at) => `chain c${at} { type ${hook} priority 0; meta mark set meta mark | 0x3fff; };`,
  );
  for (const host of ['entry', 'exit'])
    await lab.exec(host, ['nft', `table inet detector { ${chains.join(' ')} }`]);
  t.teardown(() =>
    Promise.all(['entry', 'exit'].map((host) => site.sh(host, 'nft delete table inet detector'))),
  );

  for (const cookies of [1, 2]) {
    await lab.exec('entry', ['sh', '-c', `echo ${cookies} >/proc/sys/net/ipv4/tcp_syncookies`]);
    for (const protocol of ['tcp', 'udp'] as const)
      for (const from of ['client', 'entry'])
        for (const network of ['10.91.3.', 'fd91:3::'])
          await t.resolves(
            gives(`${network}1`, protocol, `${network}2`, from),
            `${protocol} from the ${from}, tcp_syncookies=${cookies}`,
          );
  }
});

t.test('an agent with an empty PATH owns its rules, and they go with it', async (t) => {
  const environment = readFileSync(`/proc/${entry.agent.process.pid}/environ`, 'utf8');
  t.ok(environment.split('\0').includes('PATH='), 'the agent finds no program');
  await t.rejects(site.sh('entry', 'nft delete table inet arctic'), /Operation not permitted/);
  await site.sh('entry', 'nft flush ruleset');
  t.same([await seenFrom('client'), await seenFrom('entry')], [EXIT, EXIT], 'a flush spares the table');

  entry.agent.kill('SIGKILL');
  await entry.agent.process.ended;
  t.same(
    [await seenFrom('client'), await seenFrom('entry')],
    [CLIENT, ENTRY],
    'connections go directly at once',
  );
  t.notMatch(await site.sh('entry', 'nft list ruleset'), /table inet arctic \{/, 'nothing is left of it');
});

t.test('OBSERVE_ONLY reports and applies nothing', async (t) => {
  await site.sh('entry', 'nft flush ruleset');
  const since = new Date().toISOString();
  const agent = await lab.startAgent('entry', { env: { OBSERVE_ONLY: '1' } });
  await eventually('the report', async () =>
    (await read(entry, `/v1/events?type=drift.found&since=${since}`)).events.some(
      ({ data }) => data.reconciler === 'firewall',
    ),
  );
  t.equal(await site.sh('entry', 'nft list tables'), '', 'nothing was written');
  const { reconcilers } = await read(entry, '/v1/reconcilers');
  t.match(
    reconcilers.find(({ name }) => name === 'firewall'),
    { state: 'pending', condition: String },
  );
  t.match((await agent.request('GET', '/readyz')).text, '"reconciler firewall","ok":true');
});

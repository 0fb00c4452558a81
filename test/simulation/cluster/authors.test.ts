/** The history names the person who decided. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { createContext } from '../../../cli/client/session.ts';
import { GLOBAL_FLAGS } from '../../../cli/parse/global-flags.ts';
import { createInput } from '../../../cli/parse/input.ts';
import { signInAfterRestore } from '../../../cli/setup/restored-host.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import { iso } from '../../cluster/ask-past.ts';
import { call, run } from '../../cluster/world.ts';
import { withSimulatedCluster } from './cluster.ts';
import { urlOf } from './operator.ts';
import { star } from './plans.ts';

const plan = { ...star(1), vlans: {}, workloads: [] };

const said = await withSimulatedCluster(plan, 1, async (cluster, world) => {
  const hq = (line: string) => run(cluster, 'hq', ...line.split(' '));
  const json = async (line: string) => JSON.parse(await hq(`${line} --json`));
  await hq('peers delete branch-1 --yes');
  await hq('sites delete branch-1 --yes');
  await cluster.acts.destroy('branch-1');
  const { token } = await json('peers invite --reason CHG-7');
  await cluster.acts.replace('branch-1', token);
  await call(cluster, 'branch-1', 'POST', '/v1/sites/join', { networks: ['10.91.2.0/24'] });
  await cluster.sleep(5_000);

  const since = iso(cluster.now());
  await cluster.sleep(2_000);
  await hq('sites update branch-1 --add-networks 10.1.20.0/24 --yes');
  await hq('sites update hq --add-networks 10.0.50.0/24 --yes');
  await hq('services update hq-branch-1 --bandwidth-limit 5');
  await hq('peers update branch-1 --name paris');
  await cluster.sleep(2_000);

  /** As `arctic restore` does on a new machine, whose command line has no credential. */
  async function signIn(name: string, answer?: string) {
    const host = world.host('hq');
    const terminal = { canAsk: answer !== undefined, ask: async () => answer, status() {}, note() {} };
    const env = { ...host.env, XDG_CONFIG_HOME: `${host.directory}/${name}` };
    const context = await createContext(createInput('restore', GLOBAL_FLAGS, [], {}), {
      env,
      terminal,
      clock: systemClock,
      version: '',
    });
    const text = await signInAfterRestore({ context, url: urlOf(host), configDir: env['CONFIG_DIR'] }, true);
    const listed = await (await context.clientFor(urlOf(host))).list('/v1/credentials', 'credentials');
    await context.close();
    return { text, names: listed.filter(({ site }) => site === null).map((one) => one.name) };
  }
  const [report, full] = ['report.csv', 'full.csv'].map((name) => `${world.host('hq').directory}/${name}`);
  await hq(`audit export --annotate --file ${report}`);
  await hq(`audit export --format csv --file ${full}`);
  return {
    report: readFileSync(report, 'utf8'),
    verified: await json(`audit verify ${report} --against ${full}`),
    access: (await json('history 10.91.1.0/24')).access,
    text: await hq('history 10.91.1.0/24'),
    later: (await json('history 10.0.50.0/24')).access,
    changes: (await json(`replay --diff-with ${since}`)).changes,
    signIns: [await signIn('second'), await signIn('third', ''), await signIn('fourth', 'n')],
  };
});

t.test("a branch's access names the person who invited it, and their reason", async (t) => {
  t.match(said.access.at(-1), {
    opened: { actor_name: /^paris/ },
    invited: {
      peer: 'paris',
      event: { type: 'invitation.created', actor_name: 'hq-admin', reason: 'CHG-7' },
    },
  });
  t.match(said.text, /\n +paris was invited .* by hq-admin on hq.*CHG-7/);
  t.same(
    said.later.map(({ opened, invited }) => [opened.actor_name, invited]),
    [['hq-admin', undefined]],
  );
});

t.test('an audit report names the connections, and a full export confirms it', async (t) => {
  t.match(said.report, /service hq-branch-1/);
  t.notMatch(said.report, /service svc_/);
  t.match(said.verified, { sound: true });
});

t.test('a derived row takes the event that caused it', async (t) => {
  const [ofHq, ofBranch] = said.changes
    .filter(({ projection }) => projection === 'peers')
    .map(({ fields }) => fields.find(({ field }) => field === 'client_networks').event.position);
  const derived = said.changes.filter(({ projection }) => ['firewall', 'tproxy'].includes(projection));
  t.same(
    derived
      .filter(({ kind }) => kind === 'added')
      .map(({ after, event }) => [after.dest_cidr, event.position]),
    [
      ['10.1.20.0/24', ofBranch],
      ['10.0.50.0/24', ofHq],
    ],
  );
  const { fields } = derived.find(({ label }) => label === 'exit of paris-hq');
  t.match(fields, [{ field: 'name' }, { field: 'kept_sources', event: { position: ofBranch } }]);
});

t.test("the credential after a restore has a name, and a person decides on the old machine's", async (t) => {
  t.match(said.signIns[0].text, /Its name is hq-admin-2\. .* run 'arctic credentials revoke hq-admin'/);
  t.same(
    said.signIns.map(({ names }) => names),
    [
      ['hq-admin', 'laptop', 'hq-admin-2'],
      ['laptop', 'hq-admin-3'],
      ['laptop', 'hq-admin-3', 'hq-admin-4'],
    ],
  );
});

/** The cost of the copy of an idle branch, and the way out after two full members have removed each other. */
import { join } from 'node:path';
import Database from 'better-sqlite3';
import t from 'tap';
import { call, run } from '../../cluster/world.ts';
import { withSimulatedCluster } from './cluster.ts';
import { star } from './plans.ts';
import { replace } from './time.ts';

t.setTimeout(600_000);

t.test(
  'the copy of an idle branch costs no request and no write, and still reaches the present',
  async (t) => {
    const { stringify } = JSON;
    const sent = { messages: 0, bytes: 0 };
    // Every message of gossip passes here before it is sealed.
    function counting(value, ...rest) {
      const text = stringify(value, ...rest);
      if (value?.kind === 'copy' || value?.kind === 'copied')
        Object.assign(sent, { messages: sent.messages + 1, bytes: sent.bytes + text.length });
      return text;
    }
    t.teardown(replace([JSON, 'stringify', counting]));
    const said = await withSimulatedCluster({ ...star(1), workloads: [] }, 1, async (cluster, world) => {
      const ends = ['--source-peer', 'branch-1', '--target-peer', 'hq'];
      await run(cluster, 'hq', 'services', 'create', '--name', 'web', ...ends);
      function cost() {
        const db = new Database(join(world.host('hq').env['DATA_DIR'], 'arctic.db'), { readonly: true });
        const stored = db
          .prepare('SELECT sum(length(text)) AS stored, max(until_ms) AS until FROM copied_pages')
          .get();
        db.close();
        return { ...sent, ...stored };
      }
      await cluster.sleep(600_000);
      const before = cost();
      // Sessions are renewed every hour.
      await cluster.sleep(2.2 * 3_600_000);
      const after = cost();
      const { copies } = await call(cluster, 'hq', 'GET', '/v1/copies');
      return { before, after, age: cluster.now() - Date.parse(copies[0].until) };
    });
    t.comment(stringify(said));
    t.ok(said.before.messages > 0 && said.before.stored > 0);
    t.strictSame(said.after, said.before);
    t.ok(said.age < 35_000);
  },
);

for (const [code, behindNat] of [
  ['removal-not-received', ['branch-2']],
  ['removal-disputed', []],
])
  t.test(
    `${code}: a branch that has stayed with the other full member comes back by the remedy`,
    async (t) => {
      const plan = { ...star(2), behindNat, workloads: [] };
      const said = await withSimulatedCluster(
        plan,
        1,
        async (cluster) => {
          const { acts, sleep } = cluster;
          const status = () => call(cluster, 'hq', 'GET', '/v1/cluster/status');
          await run(cluster, 'hq', 'peers', 'update', 'branch-2', '--role', 'limited', '--yes');
          await sleep(20_000);
          const heal = await acts.cut(['hq/wan0', 'hq/wan1']);
          await sleep(5_000);
          await run(cluster, 'hq', 'peers', 'delete', 'branch-1', '--yes');
          await run(cluster, 'branch-1', 'peers', 'delete', 'hq', '--yes');
          await sleep(20_000);
          await heal();
          await sleep(120_000);
          const found = (await status()).conditions.find((one) => one.code === code);
          const invitation = await run(
            cluster,
            'hq',
            'peers',
            'invite',
            '--replace',
            'branch-2',
            '--yes',
            '--json',
          );
          await acts.destroy('branch-2');
          await acts.replace('branch-2', JSON.parse(invitation).token);
          await sleep(30_000);
          return { found, after: await status() };
        },
        'full',
      );
      t.match(said.found?.steps.slice(-2), [
        { host: 'branch-2', command: 'arctic agent uninstall --purge' },
        { host: null, command: 'arctic peers invite --replace branch-2' },
      ]);
      t.notMatch(said.found?.remedy, 'peers delete');
      t.ok(said.after.peers.some(({ name, state }) => name === 'branch-2' && state === 'active'));
      t.strictSame(
        said.after.conditions.filter((one) => one.code.startsWith('removal-')),
        [],
      );
    },
  );

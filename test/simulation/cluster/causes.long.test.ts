/** The answers name the connection or the rule that is concerned, and no other. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { iso } from '../../cluster/ask-past.ts';
import { run } from '../../cluster/world.ts';
import { withSimulatedCluster } from './cluster.ts';
import { SITES_PLAN } from './plans.ts';

t.setTimeout(600_000);

await withSimulatedCluster(
  { ...SITES_PLAN, workloads: SITES_PLAN.workloads.slice(0, 1) },
  1,
  async (cluster, world) => {
    const { acts, sleep, now } = cluster;
    const at = (site: string, line: string) => run(cluster, site, ...line.split(' '));
    const json = async (site: string, line: string) => JSON.parse(await at(site, `${line} --json`));
    await sleep(40_000);

    const since = iso(now());
    await acts.stop('paris', 'kill');
    await sleep(10_000);
    await acts.start('paris');
    await sleep(8_000);
    await at('hq', 'sites update paris --internet-through hub --yes');
    await sleep(30_000);
    const file = join(world.directory, 'audit.tar.gz');
    await at('hq', `audit export --all --file ${file} --since ${since}`);
    const periods = spawnSync('tar', ['-xzOf', file, 'arctic-audit/periods.csv'], {
      encoding: 'utf8',
    }).stdout;
    t.strictSame(
      periods.match(/^"paris-internet".*/gm)?.map((row) => row.split('","')[5]),
      ['encrypted'],
      'a new connection is on record from its start',
    );
    t.notMatch(
      JSON.stringify(
        (await json('hq', `history --since ${since}`)).entries.filter(({ kind }) => kind !== 'change'),
      ),
      'paris-internet',
    );

    const yaml = join(world.directory, 'cluster.yaml');
    await at('hq', 'access deny --from rome --to hq --ports 20 --yes');
    writeFileSync(yaml, await at('hq', 'compose export'));
    const ports = [21, 22, 23, 24, 25, 26, 27, 28];
    for (const port of ports) await at('hq', `access deny --from paris --to rome --ports ${port} --yes`);
    await sleep(5_000);
    await at('hq', `compose apply ${yaml} --prune --yes`);
    await sleep(5_000);
    for (const port of [21, 24, 28]) {
      const flow = await json('hq', `which 10.91.3.10 --from 10.91.2.10 --port ${port} --since ${since}`);
      const rule = ports.indexOf(port) + 2;
      t.match(flow.periods.at(-1).change.text, new RegExp(`^access rule ${rule} (deleted|withdrawn)[^;]*$`));
    }
  },
);

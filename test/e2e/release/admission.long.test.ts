/** Holding SYNs needs nothing new of the exit, and guarding the exit's own ports needs nothing new of the entry. */
import t from 'tap';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { siteOf } from '../scenes/routed-site.ts';
import { createMixedCluster } from './mixed-cluster.ts';

t.setTimeout(1_200_000);

for (const release of releasesToTest())
  t.test(`${release}: a closed port behind a released exit refuses`, { timeout: 900_000 }, async (t) => {
    const { lab, entry, exit } = await createMixedCluster(t, release, 'exit');
    const { ask, route, serve } = siteOf(lab, entry, exit);
    await serve('server', 80);
    await route();
    t.same(
      [await ask('10.91.3.2', 80), await ask('10.91.3.2', 81), await ask('10.91.3.99', 80)],
      ['10.91.3.1', 'ECONNREFUSED', 'EHOSTUNREACH'],
    );
  });

for (const release of releasesToTest())
  t.test(
    `${release}: the exit's shielded port stays closed to a released entry`,
    { timeout: 300_000 },
    async (t) => {
      const { lab, entry, exit } = await createMixedCluster(t, release, 'entry');
      const { ask, route, serve, sh } = siteOf(lab, entry, exit);
      await sh(
        'exit',
        "nft 'table inet host { chain in { type filter hook input priority 0; iif lo accept; tcp dport 71 drop; }; }'",
      );
      for (const port of [70, 71]) await serve('exit', port);
      await route();
      t.same([await ask('10.91.3.1', 70), await ask('10.91.3.1', 71)], ['10.91.3.1', 'no answer']);
    },
  );

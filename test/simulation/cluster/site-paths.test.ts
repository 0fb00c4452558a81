/** The views of the sites with a standby hub and a direct link. */
import t from 'tap';
import { NOTICED_MS, withOffices } from './offices.ts';

/** The links have failed, and gossip has not given the peer up yet. */
const LINKS_LOST_MS = 10_000;

t.test('the paths between the sites', (t) =>
  withOffices(t, ['paris', 'rome', 'oslo', 'dr'], async ({ run, screens, sleep, cut, world }) => {
    for (const line of [
      'peers update dr --role full',
      'sites connect --standby-hub dr',
      'sites link paris rome',
    ]) {
      t.match(await run(`hq: ${line} --yes`), { code: 0 }, line);
      await sleep(5_000);
    }
    async function during(end: () => Promise<void>, name: string, ...lines: string[]): Promise<void> {
      await sleep(NOTICED_MS);
      await screens(name, ...lines);
      await end();
      await sleep(NOTICED_MS);
    }
    await during(
      cut('oslo'),
      'dead-branch',
      'hq: status',
      'hq: doctor',
      'hq: services list',
      'hq: which 10.91.4.10',
      'paris: status',
    );
    await during(
      world.network.fail(['paris rome', 'oslo hq', 'oslo hq-2']),
      'fallbacks',
      'hq: status',
      'hq: doctor',
      'oslo: status',
      'paris: status',
    );
    const end = cut('hq', 'hq-2');
    await sleep(LINKS_LOST_MS);
    await screens('lost-hub', 'dr: status', 'paris: status');
    await during(end, 'dead-hub', 'dr: status', 'dr: doctor', 'paris: status');
  }),
);

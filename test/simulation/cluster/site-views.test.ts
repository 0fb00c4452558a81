/** The views of 4 sites: healthy, with one site down, with most sites down, and after the hub's failover. */
import t from 'tap';
import { NOTICED_MS, withOffices } from './offices.ts';

t.test('the sites are the subject', (t) =>
  withOffices(t, ['paris', 'rome', 'oslo'], async (offices) => {
    const { screens, cut, sleep, world } = offices;
    async function show(state: string, hub: string, ...more: string[]): Promise<void> {
      const usual = [hub, 'paris'].flatMap((site) => [`${site}: status`, `${site}: doctor`]);
      await screens(`4-${state}`, ...usual, ...more);
    }
    /** The sites that are not connected, and the conditions that would fire an alert of their own. */
    async function alarmsOf(site: string): Promise<string[]> {
      const { text } = await offices.request(site, 'GET', '/metrics');
      const ill = text.match(/(?<=^arctic_site_state)\{.*state="(?!connected).*\}/gm) ?? [];
      const conditions = text.match(/(?<=^arctic_condition)\{.*"(critical|warning)"\} [1-9]\d*/gm) ?? [];
      return [...ill, ...conditions.filter((one) => !text.includes(`arctic_condition_of_lost_site${one}\n`))];
    }

    await show('healthy', 'hq', 'hq: usage', 'paris: usage --with hq', 'paris: which 10.91.3.10');
    t.match((await offices.run('hq: peers get paris')).stdout, /Role: +limited, gateway of its site\n/);

    const ends = [cut('oslo')];
    await sleep(NOTICED_MS);
    await show('one-down', 'hq', 'paris: which 10.91.4.10', 'hq: services list', 'hq: history --since 1m');
    t.strictSame([await alarmsOf('hq'), await alarmsOf('paris')], [['{site="oslo",state="down"}'], []]);

    ends.push(cut('rome'));
    await sleep(NOTICED_MS);
    await show('most-down', 'hq');

    for (const end of ends) await end();
    await sleep(3 * NOTICED_MS);
    await world.host('hq').kill(true);
    await sleep(3_000);
    await offices.holdSharedAddress('hq-2');
    await sleep(NOTICED_MS);
    await show('failover', 'hq-2', 'hq-2: history --since 6m');
    t.strictSame([await alarmsOf('hq-2'), await alarmsOf('paris')], [['{site="hq",state="degraded"}'], []]);
  }),
);

/** The map of sites on real agents, beside `arctic status`: from the standby hub, from a limited branch, and for a past moment. */
import t from 'tap';
import { within } from '../topologies/site.ts';
import { openConsole } from './browser.ts';
import { createConnectedOffices } from './connected-scene.ts';

t.setTimeout(900_000);

const { memberOf, serve, download, cut, arctic } = await createConnectedOffices(t, ['paris', 'rome']);
serve('hq');
download('rome', 'hq', 4);

async function consoleAt(site: string) {
  const { agent, identity } = memberOf(site);
  const { page, url, signIn, close } = await openConsole(agent);
  t.teardown(close);
  await page.goto(url);
  await signIn(identity);
  const shown = () =>
    page.locator('.site').evaluateAll((all) => all.map(({ title }) => title.replace(/ \(.*\)/, '')).sort());
  return {
    ...{ page, url },
    shows: (...states: string[]) =>
      within(`the console of ${site} shows ${states}`, async () => String(await shown()) === String(states)),
    async agrees() {
      const { sites } = JSON.parse((await arctic(site, 'status', '--json')).stdout);
      return String(await shown()) === String(sites.map(({ name, text }) => `${name}: ${text}`).sort());
    },
  };
}
const [standby, branch] = [await consoleAt('dr'), await consoleAt('paris')];
const statesWithout = (lost = '') =>
  ['dr', 'hq', 'paris', 'rome'].map((name) => `${name}: ${name === lost ? 'down' : 'connected'}`);
async function bothShow(lost?: string): Promise<void> {
  for (const { shows, agrees } of [standby, branch]) {
    await shows(...statesWithout(lost));
    await within('status says the same', agrees);
  }
}

t.test('a branch fails and returns', async (t) => {
  const { page, url, shows } = standby;
  await bothShow();
  await t.resolves(page.locator('.site', { hasText: /^rome.* ms · .*bit\/s/ }).waitFor(), 'RTT and traffic');
  await cut('rome');
  await bothShow('rome');
  const then = new Date().toISOString();
  await page.locator('.site[data-tone=down]').click();
  await cut();
  await t.resolves(
    page
      .getByLabel('Availability')
      .getByText(/^1 outage, down for/)
      .waitFor(),
  );
  await t.resolves(page.getByRole('img', { name: /^Traffic, at most .* Mbit\/s/ }).waitFor());
  await page.goto(`${url}#/map`);
  await bothShow();
  await page.goto(`${url}#/map?at=${then}`);
  await t.resolves(shows(...statesWithout('rome')), 'the past keeps the outage');
  await page.goto(`${url}#/map`);
});

t.test('the standby takes over', async (t) => {
  await cut('hq');
  await bothShow('hq');
  const inUse = standby.page.locator('.star .line.standby[data-tone=degraded]');
  await t.resolves(within('both branches use the standby', async () => (await inUse.count()) === 2));
});

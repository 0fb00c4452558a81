/** The console and `status` as a visitor meets them: in Chromium and Firefox, with links, without a mouse, on a phone, and at 500 sites. */
import t from 'tap';
import { until } from '../../../ops/lab/lab.ts';
import { createHome } from '../../unit/cli/run-cli.ts';
import { LAYOUT_FAULTS, openBrowser } from './browser.ts';
import { openFirefox } from './firefox.ts';
import { createOffices } from './offices-scene.ts';

t.setTimeout(900_000);

const LONG = 'frankfurt-am-main-warehouse-and-logistics-';
const LIMIT_MS = 60_000;

for (const [browser, open] of Object.entries({ Chromium: openBrowser, Firefox: openFirefox }))
  t.test(`5 sites in ${browser}`, async (t) => {
    const { address, agent, call, play } = await createOffices(t, 5);
    for (const [at, site] of ['oslo', 'rome'].entries()) {
      const { id } = agent.views.sites().all.find((one) => one.name === site);
      await call('PUT', `/v1/sites/${id}`, { name: `${LONG}${at + 1}` });
    }
    play({ down: ['paris', 'paris-2'] });
    const [{ url }, { page, close }] = [address, await open(address)];
    t.teardown(close);
    const errors: string[] = [];
    page.on('pageerror', (error) => errors.push(error.message));
    const holds = (script: string, tab = page) => until(script, LIMIT_MS, () => tab.evaluate(script));
    async function textOf(selector: string, tab = page): Promise<string> {
      await holds(`!!document.querySelector('${selector}')`, tab);
      return tab.evaluate(`document.querySelector('${selector}').textContent`);
    }
    const newLink = async () => `${url}#/map?secret=${(await call('POST', '/v1/console/links', {})).secret}`;
    const past = `#/map?at=${new Date(agent.clock.now() - 60_000).toISOString()}`;

    await t.test('an expired link says so, and the next one keeps the view that waited', async (t) => {
      const old = await newLink();
      agent.clock.advance(6 * 60_000);
      await page.goto(old);
      t.match(await textOf('[role=alert]'), /expired.*arctic console/);
      await page.evaluate(`location.hash = '${past}'`);
      await page.evaluate(`location.href = '${await newLink()}'`);
      await textOf('.shell.past .summary');
      t.equal(await page.evaluate('location.hash'), past);
    });

    await t.test('a link to a past moment opens that view in another tab', async (t) => {
      const tab = await page.context().newPage();
      await tab.goto(url + past);
      t.match(await textOf('.shell.past .summary', tab), /sites were connected/);
      await tab.close();
    });

    await t.test("the keyboard alone finds a client's site, and opens it", async (t) => {
      await page.bringToFront();
      await page.evaluate("location.hash = '#/map'");
      await holds("document.body.textContent.includes('4 of 5 sites are connected.')");
      async function tabTo(selector: string): Promise<void> {
        for (
          let presses = 0;
          !(await page.evaluate(`document.activeElement.matches('${selector}')`));
          presses += 1
        ) {
          if (presses === 80) throw new Error(`Tab does not reach ${selector}`);
          await page.keyboard.press('Tab');
        }
      }
      await tabTo('.sites input');
      await page.keyboard.type('10.2.0.57');
      await holds("document.querySelectorAll('.sites tbody tr').length === 1");
      await tabTo('.sites tbody a');
      await page.keyboard.press('Enter');
      t.match(await textOf('.site-page > .heading'), /^parisdown/);
    });

    await t.test('on a phone nothing overflows, and long names keep their ends', async (t) => {
      await page.setViewportSize({ width: 375, height: 740 });
      await page.evaluate("location.hash = '#/map'");
      await holds(
        "document.querySelector('.picture svg')?.clientWidth === document.querySelector('.canvas')?.clientWidth && !!document.querySelector('.site')",
      );
      t.strictSame(await page.evaluate(LAYOUT_FAULTS), []);
      const ends =
        await page.evaluate(`[...document.querySelectorAll('.name')].filter((one) => one.textContent.startsWith('${LONG}')).map((one) => {
          const range = document.createRange();
          range.selectNode(one.lastChild);
          return range.getBoundingClientRect().right <= one.closest('.site, td').getBoundingClientRect().right && one.textContent.at(-1);
        })`);
      t.strictSame([...new Set(ends)], ['1', '2']);
      const links = await page.evaluate("[...document.querySelectorAll('nav a')].map(({ hash }) => hash)");
      t.ok(links.length >= 7);
      for (const hash of links) {
        await page.evaluate(`location.hash = '${hash}'`);
        await holds(
          `document.querySelector('nav [aria-current]')?.hash === '${hash}' && !document.querySelector('[aria-busy=true]')`,
        );
        t.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), `${hash} fits`);
      }
    });
    t.strictSame(errors, []);
  });

t.test('500 sites, of which 488 are off', async (t) => {
  const { address, identity, token, branches, play } = await createOffices(t, 500);
  play({ down: branches.slice(10) });
  const home = createHome();
  t.teardown(() => home.remove());
  const env = { ARCTIC_URL: new URL(address.url).origin, ARCTIC_TOKEN: token };
  const { stdout } = await home.run(['status'], { env });
  t.match(stdout, /12 of 500 sites are connected.*critical: 488 sites are down/s);
  t.ok(stdout.split('\n').length <= 24, 'status fits a screen, in a pipe too');

  const { page, url, signIn, holds, close } = await openBrowser(address);
  t.teardown(close);
  const forwarded: string[] = [];
  page.on('request', (request) => request.headers()['x-arctic-peer'] && forwarded.push(request.url()));
  await page.goto(url);
  await signIn(identity);
  await page.getByText('12 of 500 sites are connected.').waitFor();
  t.equal(await page.locator('.site').count(), 500);
  await page.getByLabel('Find site').fill('10.44.1.9');
  await holds("document.querySelectorAll('.sites tbody tr').length === 1");
  t.strictSame(await page.locator('.label').allTextContents(), ['shop-269']);
  for (const name of ['Health', 'History', 'Drift']) {
    await page.getByRole('navigation').getByRole('link', { name }).click();
    await page.locator('main h2').first().waitFor();
  }
  t.strictSame(forwarded, [], 'the console asks no other member');
});

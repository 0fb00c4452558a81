/** The map of 4 and of 200 sites, as the browser lays it out. The scene plays the members' reports. */
import t, { type Test } from 'tap';
import { until } from '../../../ops/lab/lab.ts';
import { LAYOUT_FAULTS, openBrowser } from './browser.ts';
import { createOffices, type Faults } from './offices-scene.ts';

t.setTimeout(600_000);

async function open(t: Test, count: number) {
  const offices = await createOffices(t, count);
  const browser = await openBrowser(offices.address);
  const { page } = browser;
  t.teardown(browser.close);
  const errors: Error[] = [];
  page.on('pageerror', (error) => errors.push(error));
  await page.goto(browser.url);
  await browser.signIn(offices.identity);
  await page.locator('.summary').waitFor();
  const texts = (selector: string) => page.locator(selector).allTextContents();
  const titles = (selector: string) =>
    page.locator(selector).evaluateAll((all) => all.map(({ title }) => title));
  /** The number of lines of each kind and color. */
  const lines = () =>
    page.locator('.star .line').evaluateAll((all) => {
      const counts = {};
      for (const key of all.map(({ classList, dataset }) => `${classList[1]} ${dataset.tone}`))
        counts[key] = (counts[key] ?? 0) + 1;
      return counts;
    });
  async function shows(faults: Faults, expected: Record<string, number>) {
    offices.play(faults);
    await page.reload();
    const isDrawn = async () => {
      const drawn = await lines();
      return Object.entries(expected).every(([key, lines]) => drawn[key] === lines);
    };
    await until('the lines are drawn', 60_000, isDrawn).catch(() => {});
    t.strictSame(await lines(), expected);
    t.strictSame([await page.evaluate(LAYOUT_FAULTS), errors], [[], []]);
    t.equal(await page.locator('.site').count(), count, 'a pair of gateways is one site');
    return {
      sentences: await texts('.summary, .story span'),
      ill: await titles('.site:not([data-tone=up])'),
    };
  }
  return { ...offices, ...browser, texts, titles, shows };
}

t.test('4 sites', async (t) => {
  const { shows, page, texts, call, open: openPage } = await open(t, 4);
  t.strictSame(await shows({}, { 'hub up': 3, 'standby ready': 2, 'direct up': 1 }), {
    sentences: ['All 4 sites are connected.'],
    ill: [],
  });
  t.strictSame(await texts('.site .badge'), ['paris active', 'paris-2']);

  const detour = { 'hub up': 2, 'hub down': 1, 'standby ready': 1, 'standby degraded': 1, 'direct up': 1 };
  t.strictSame((await shows({ cutOff: ['oslo'], down: ['paris-2'] }, detour)).ill, [
    'oslo: no link to hq',
    'paris: gateway paris-2 down',
  ]);

  const rule = {
    action: 'deny',
    from: ['oslo'],
    to: ['hq'],
    protocol: 'tcp',
    ports: '22',
    reason: '<b>tills',
  };
  await call('POST', '/v1/access-rules', rule);
  await call('POST', '/v1/access-rules', { ...rule, from: ['paris'] });
  const oneDown = { 'hub up': 2, 'hub down': 1, 'standby ready': 1, 'standby down': 1, 'direct down': 1 };
  t.match(await shows({ down: ['oslo'] }, oneDown), {
    sentences: ['3 of 4 sites are connected.', /^oslo is down since \S+ UTC$/],
    ill: { length: 1, 0: 'oslo: down' },
  });

  await page.locator('.site[data-tone=down]').click();
  const part = (name: string, rows = 'li') => texts(`[aria-label="${name}"] ${rows}`);
  await page.getByText('rule 1').waitFor();
  t.match(await part('Networks'), { length: 1, 0: '10.3.0.0/24' });
  t.match(await part('Gateways'), { length: 1, 0: /^oslo.*down.*\(connection timeout\)$/ });
  t.strictSame(await part('Links', 'tbody tr'), ['hq hubdown', 'paris directdown', 'dr standby hubdown']);
  t.strictSame(await part('Access rules'), ['deny oslo → hq (TCP 22)rule 1: <b>tills']);

  await openPage('Changes');
  await t.resolves(page.getByLabel('Commands').getByText('site oslo created: +10.3.0.0/24').waitFor());
  await openPage('Map');
  await page.getByRole('link', { name: 'Services', exact: true }).click();
  await t.resolves(page.locator('.services').getByRole('link', { name: 'oslo-hq' }).waitFor());
});

t.test('200 sites', async (t) => {
  const { shows, page, texts, branches, holds } = await open(t, 200);
  t.strictSame((await shows({}, { 'hub up': 199, 'standby ready': 198, 'direct up': 1 })).ill, []);

  const most = branches.slice(10);
  const mostDown = {
    'hub up': 11,
    'hub down': 188,
    'standby ready': 10,
    'standby down': 188,
    'direct up': 1,
  };
  t.match(await shows({ down: most }, mostDown), {
    sentences: ['12 of 200 sites are connected.', /^188 sites are down: .* and 185 more$/],
    ill: { length: 188 },
  });

  const failover = { 'hub down': 199, 'standby degraded': 198, 'direct up': 1 };
  t.match(await shows({ cutOff: [...branches, 'paris-2', 'dr'] }, failover), {
    sentences: ['199 of 200 sites are connected.'],
    ill: { length: 1, 0: 'hq (hub): no link' },
  });

  const two = { 'hub up': 197, 'hub down': 2, 'direct up': 1 };
  const faults = { down: ['shop-77'], cutOff: ['rome'] };
  await shows(faults, { ...two, 'standby ready': 196, 'standby degraded': 1, 'standby down': 1 });
  t.strictSame(await texts('.label'), ['shop-77', 'rome'], 'only the ill sites have their names on the map');
  t.strictSame((await texts('.sites tbody a')).slice(0, 3), ['shop-77', 'rome', 'hq']);

  await page.getByLabel('Find site').fill('10.150.0.77');
  await holds("document.querySelectorAll('.sites tbody tr').length === 1");
  t.strictSame(
    await texts('.label'),
    ['shop-119'],
    "a search for a client's address names its site on the map",
  );

  await page.setViewportSize({ width: 390, height: 844 });
  await holds(
    "document.querySelector('.picture svg').clientWidth === document.querySelector('.canvas').clientWidth",
  );
  t.strictSame(await page.evaluate(LAYOUT_FAULTS), [], 'on a phone');
});

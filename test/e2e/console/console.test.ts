/** The console in a real browser, on three real agents. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import t from 'tap';
import { createMovableClock } from '../../../ops/lab/movable-clock.ts';
import { eventually } from '../scenes/cluster.ts';
import { openConsole } from './browser.ts';
import { createScene } from './scene.ts';

const MARKUP = '<img src=x onerror=alert(1)>';
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

const { lab, sydney, member, call, colleague, deleteRoutingRule } = await createScene({
  envOf: async ({ name }) => (name === 'paris' ? { CONSOLE: '0' } : {}),
});
t.teardown(() => lab.destroy());
const { page, url, button, open, signIn, scrub, close } = await openConsole(sydney.agent);
t.teardown(close);

const complaints: string[] = [];
page.on('pageerror', (error) => complaints.push(error.message));
page.on('console', (line) => /Content Security|Trusted/.test(line.text()) && complaints.push(line.text()));
page.on('request', (request) => {
  const reads =
    request.method() === 'GET' || /\/v1\/(oauth\/token|console\/sign-(in|out)s)$/.test(request.url());
  if (!reads || new URL(request.url()).origin !== new URL(url).origin) complaints.push(request.url());
});

/** Waits until the text of the elements matches, and gives it. */
const sees = (selector: string, pattern: RegExp) =>
  eventually(
    `${pattern} in ${selector}`,
    async () => {
      const text = (await page.locator(selector).allTextContents()).join('\n');
      if (!pattern.test(text)) throw new Error(text);
      return text;
    },
    60_000,
  );
const enter = async (label: string, text: string) => {
  await page.getByLabel(label, { exact: true }).fill(text);
  await page.keyboard.press('Enter');
};
const exported = async (name: string) => {
  const [download] = await Promise.all([page.waitForEvent('download'), button(name).click()]);
  return readFileSync(await download.path(), 'utf8');
};
async function violations(options = {}) {
  if (await page.evaluate('typeof axe === "undefined"')) await page.evaluate(AXE);
  await page.waitForSelector('[aria-busy=true]', { state: 'detached' });
  return page.evaluate(`axe.run(${JSON.stringify({ ...options, resultTypes: ['violations'], preload: false })})
    .then(({ violations }) => violations.map(({ id, nodes }) => [id, nodes[0].html, nodes[0].failureSummary]))`);
}

// Each step builds on the one before, so the steps after a failure would only wait for their time limits.
t.beforeEach(() => {
  if (!t.passing()) throw new Error('an earlier step failed');
});

t.test('sign in, and see three agents', async (t) => {
  await page.goto(url);
  const bytes = await page.evaluate<number>(
    'performance.getEntries().reduce((sum, one) => sum + (one.decodedBodySize ?? 0), 0)',
  );
  t.ok(bytes > 50_000 && bytes < 300_000, `${bytes} bytes before compression`);
  await signIn({ ...sydney.identity, client_secret: 'wrong' });
  await sees('[role=alert]', /secret/);
  t.same(await violations(), []);
  await signIn(sydney.identity);
  t.match(await sees('.site', /sydney up.*london up.*paris up/s), /london.*10\.91\.3\.0\/24/);
  t.ok(await sees('.label', /backup carried/), 'the state of a service comes from its entry');
  t.same(await page.evaluate('[localStorage.length, sessionStorage.length, document.cookie]'), [0, 1, '']);
  t.equal((await member(2).agent.request('GET', '/console')).status, 404, 'CONSOLE=0');
});

t.test('a change appears by itself; scrub back, compare, and send the address', async (t) => {
  const places = () =>
    page.evaluate('[...document.querySelectorAll(".site")].map((site) => site.style.cssText)');
  const before = { places: await places(), time: new Date().toISOString() };
  await colleague('services', 'update', 'web', '--bandwidth-limit', '4', '--reason', `=${MARKUP}`);
  await colleague('services', 'create', '--name', MARKUP, '--target-peer', 'paris');
  await sees('.services', /<img src=x/);
  await page.locator('.services').getByRole('link', { name: 'web' }).click();
  await sees('.services', /limit 4 Mbit\/s/);
  t.same(await places(), before.places);

  await scrub(0.9, -0.01);
  await sees('main', /not in a cluster at that time/);
  await enter('Time', MARKUP);
  await sees('[role=alert]', /'<img src=x.*' is not a position/);
  await enter('Time', before.time);
  await sees('.services', /limit 8 Mbit\/s/);
  await page.getByRole('link', { name: 'Show all' }).click();
  t.notMatch(await sees('.services', /backup/), '<img');

  await button('Compare').click();
  const difference = await sees('main', /2 differences/);
  t.match(
    difference,
    /service web.*night-shift from 10\.91\.1\.2 on sydney.*=<img src=x.*8 Mbit\/s → 4 Mbit\/s/,
  );
  t.match(difference, 'Effect on traffic: none');
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await button('Copy').first().click();
  await button('Copied').waitFor();
  t.match(
    await page.evaluate('navigator.clipboard.readText()'),
    /^arctic services update svc_\w+ --bandwidth-limit 8$/,
  );
  await page.reload();
  t.equal(await sees('main', /2 differences/), difference, 'a reload keeps the view and the sign-in');
  await enter('Since', 'yesterday 14:00');
  await sees('main', /added.?peer paris/);
  t.match(page.url(), /from=\d{4}-\d\d-\d\dT14:00:00/);
  await button('Compare').click();
});

t.test('filter and export the audit', async (t) => {
  await open('Audit');
  await page.getByLabel('Filter').fill('night-shift web');
  await sees(
    'tbody tr',
    /^.*service web changed: bandwidth limit from 8 Mbit\/s to 4.*night-shift.*=<img src=x.*$/,
  );
  t.match(
    await exported('Export CSV'),
    /^\ufeff"Time".*\r\n.*"night-shift","10\.91\.1\.2","sydney","service web changed.* -- reason: =<img.*\r\n$/,
  );
  const signed = await exported('Export signed log');
  t.match(signed, 'service.updated');
  t.notMatch(signed, (await call('GET', '/v1/license')).signature);
  t.match(
    await exported('Download report'),
    /Arctic audit report.*proves nothing.*How available.*night-shift/s,
  );
});

t.test('the keyboard alone', async (t) => {
  const tabTo = async (selector: string) => {
    for (let presses = 0; (await page.locator(`${selector}:focus`).count()) === 0; presses += 1) {
      if (presses === 80) throw new Error(`Tab does not reach ${selector}`);
      await page.keyboard.press('Tab');
    }
  };
  await tabTo('nav a:first-child');
  await page.keyboard.press('Enter');
  await tabTo('[role=slider]');
  await page.keyboard.press('Home');
  await sees('main', /not in a cluster/);
  await page.keyboard.press('ArrowRight');
  await page.waitForURL(/at=\d+$/);
  await page.keyboard.press('End');
  await sees('.map', /^Live3 sites/);
  await tabTo('.site');
  await page.keyboard.press('Enter');
  t.notMatch(await sees('.services', /^sydney/), 'backup');
  await page.keyboard.press('Enter');
});

t.test('the offered rollback names the position that is shown, and its host', async (t) => {
  await page.evaluate("location.hash = '#/changes?from=12'");
  t.match(await sees('main', /Restore all/), /arctic compose rollback --to 12 --peer peer_\w{26}/);
  await page.evaluate("location.hash = '#/map'");
});

t.test('every page: wide and light, narrow and dark', async (t) => {
  await deleteRoutingRule();
  const pages = {
    Map: /web [\d.]+ [kM]bit\/s/,
    History: /removed ip rule 92.*repaired.*service web.*night-shift/,
    Changes: /service <img/,
    Traffic:
      /limited by its bandwidth limit.*Largest clients.*10\.91\.1\.2[\d.]+ [kM]B.*Throughput[\d.]+ [kM]bit\/s.*for the bandwidth limit[1-9][\d.]* ms\/s.*RTT[\d.]+ ms/,
    Which: /Enter the address of a server/,
    Drift: /matched.*repaired.*rule 92.*unknown program/,
    Audit: /<img/,
    Health: /service-without-route.*Copy.*paris.*Not resumed.*0 MB of [\d.]+ MB/,
  };
  for (const [name, pattern] of Object.entries(pages)) {
    await open(name);
    await sees('main', pattern);
    t.same(await violations(), [], name);
    await page.setViewportSize({ width: 375, height: 700 });
    await page.emulateMedia({ colorScheme: 'dark' });
    t.same(
      await violations({ runOnly: ['color-contrast', 'scrollable-region-focusable'] }),
      [],
      `${name}, dark`,
    );
    t.same(
      await page.evaluate(
        '[document.documentElement.scrollWidth, document.images.length, getComputedStyle(document.body).backgroundColor]',
      ),
      [375, 1, 'rgb(10, 17, 28)'],
    );
    await page.setViewportSize({ width: 1280, height: 820 });
    await page.emulateMedia({ colorScheme: 'light' });
  }
});

t.test('a form answers for one flow, by keyboard', async (t) => {
  await open('Which');
  await page.getByLabel('Server').fill('nowhere');
  await enter('Port', '22');
  t.ok(await sees('[role=alert]', /'nowhere' is not an IP address/));
  await page.getByLabel('Client').fill(lab.host('client').address.ipv4);
  await enter('Server', lab.host('server').address.ipv4);
  t.ok(await sees('main [role=status]', /allowed/));
  t.ok(await sees('[aria-label=Periods]', /allowed.*route.*unrouted/));
  t.same(await violations(), []);
  t.match(page.url(), /server=10\.91\..*port=22/, 'a colleague can open the same question');
});

t.test('a past moment has its limit; a drag zooms; times can be local', async (t) => {
  await open('Health');
  await sees('main', /on .*london/);
  await open('Traffic');
  await enter('Time', '1s');
  await sees('main', /Download[\d.]+ [kM]bit\/s, limit/);
  const plot = page.locator('.u-over').first();
  await plot.dragTo(plot, { sourcePosition: { x: 20, y: 20 }, targetPosition: { x: 400, y: 20 } });
  await page.waitForURL(/span=\d+s&end=/);
  await button('Local time').click();
  t.match(await sees('.axis', /[+-]\d\d:\d\d/), /^\d{4}-/);
  await page.evaluate("location.hash = '#/map'");
});

t.test('a link signs in once, and only to read', async (t) => {
  const token = await page.evaluate<string>(
    'JSON.parse(Object.values(sessionStorage).find((one) => one.includes("access_token"))).access_token',
  );
  const status = async () => (await sydney.agent.request('GET', '/v1/services', { token })).status;
  t.equal(await status(), 200);
  await Promise.all([page.waitForResponse(/sign-outs$/), button('Sign out').click()]);
  t.equal(await status(), 401, 'signing out revokes the token');
  await page.reload();
  const link = `${url}${new URL((await colleague('console')).stdout).hash}`;
  await page.goto(link);
  await sees('.map', /3 sites/);
  t.notMatch(page.url(), 'secret');
  await page.reload();
  await open('Audit');
  await sees('main', /night-shift/);
  await button('Sign out').click();
  await page.goto(link);
  await sees('[role=alert]', /link has already been used/);
});

t.test('a credential with read scopes only', async (t) => {
  await signIn(await call('POST', '/v1/credentials', { scopes: ['peers.read', 'services.read'] }));
  await open('Drift');
  await sees('main', /Last checked.*repaired/);
  await open('Audit');
  t.notMatch(await sees('main', /service web changed/), /night-shift|signed log/);
  t.notMatch(await exported('Export CSV'), /license|credential/);
  await open('Map');
  await sees('.label', /backup carried/);
});

t.test('the agent restarts under it, and later the token expires', async (t) => {
  await sydney.agent.stop();
  await sees('[role=alert]', /is not responding/);
  const clock = await createMovableClock(lab.directory);
  await lab.startAgent('sydney', { env: clock.env });
  await eventually(
    'the agent takes changes',
    () => colleague('services', 'update', 'web', '--name', 'shop'),
    60_000,
  );
  await sees('.services', /shop/);
  await page.getByRole('alert').waitFor({ state: 'detached' });

  clock.shiftWall(2 * 3_600_000);
  await sees('[role=alert]', /token has expired/);
  await signIn(sydney.identity);
  await sees('.services', /shop/);
  t.same(complaints, []);
});

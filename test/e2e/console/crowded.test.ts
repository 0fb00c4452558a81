/** The map of a large cluster, as the browser lays it out. The test plays the other members. */
import t from 'tap';
import { LAYOUT_FAULTS, openBrowser } from './browser.ts';
import { createPlayedAgent } from './played-members.ts';

const agent = createPlayedAgent(t, {
  isDown: () => false,
  reaches: (from, to) => from !== sites[2] || to !== sites[4],
  since: () => new Date(agent.clock.now()).toISOString(),
});
const identity = await agent.bootstrap({ nodes: 20, services: 200 });
const token = await agent.token(identity.client_id, identity.client_secret);
const names =
  'london paris rome oslo johannesburg-datacentre-2 lima tokyo perth reykjavik WWWWWWWWWWWWWW mumbai';
const sites = [agent.log.origin, ...names.split(' ').map((name) => agent.admit(name))];
for (let number = 0; number < 100; number += 1) {
  const from = number % 12;
  const body = {
    name: `${['web', 'backup', 'replication-of-the-payroll-database'][number % 3]}-${number}`,
    source_peer_id: sites[from],
    target_peer_id: sites[(from + 1 + ((number * 7) % 5)) % 12],
  };
  await agent.send('POST', '/v1/services', { token, body });
}
const cut = agent.views.services
  .list()
  .filter((one) => one.source_peer_id === sites[2] && one.target_peer_id === sites[4]);

const { port } = await agent.listening();
const { page, url, signIn, holds, close } = await openBrowser({
  url: `http://127.0.0.1:${port}/console`,
  close() {},
});
t.teardown(close);
await page.goto(url);
await signIn(identity);
await page.locator('.label[data-tone=down]').first().waitFor();

for (const [width, height] of [
  [390, 800],
  [1366, 800],
] as const)
  t.test(`at ${width} px all sites are in view, and no text is small or covered`, async (t) => {
    await page.setViewportSize({ width, height });
    await holds(
      "document.querySelector('.picture svg').clientWidth === document.querySelector('.canvas').clientWidth",
    );
    t.equal(await page.locator('.site').count(), 12);
    t.strictSame(await page.evaluate(LAYOUT_FAULTS), []);
  });

t.test('the table begins with the faults; a search or a label narrows it', async (t) => {
  const states = () => page.locator('.services tbody .badge').allTextContents();
  t.strictSame((await states()).slice(0, cut.length + 1), [...cut.map(() => 'rejected'), 'carried']);
  t.equal((await states()).length, 100);
  await page.getByLabel('Find service').fill('payroll down');
  await holds(`document.querySelectorAll('.services tbody tr').length === ${cut.length}`);
  await page.getByLabel('Find service').fill('');
  await page.locator('.label[data-tone=down]').click();
  await page.locator('.services').getByRole('link', { name: 'Show all' }).waitFor();
  t.ok((await states()).length < 5);
});

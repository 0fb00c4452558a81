/** A head office with 29 branches, of which one is dead and one is on its standby. */
import t from 'tap';
import { LAYOUT_FAULTS, openBrowser } from './browser.ts';
import { createThirtySites } from './sites-scene.ts';

const { address, identity } = await createThirtySites(t);
const { page, url, signIn, button, holds, close } = await openBrowser(address);
t.teardown(close);
await page.goto(url);
await signIn(identity);
await page.locator('.ill-sites').waitFor();
await page.locator('.story').waitFor();

const texts = (selector: string) => page.locator(selector).allTextContents();
async function edges(selector: string) {
  const { y = NaN, height = NaN } = (await page.locator(selector).boundingBox()) ?? {};
  return { top: y, bottom: y + height };
}

for (const [width, height] of [
  [1366, 768],
  [390, 844],
] as const)
  t.test(`at ${width} px the ill sites are on the first screen, and the map has all 30`, async (t) => {
    await page.setViewportSize({ width, height });
    await holds(
      "document.querySelector('.picture svg').clientWidth === document.querySelector('.canvas').clientWidth",
    );
    t.strictSame(await texts('.ill-sites li'), [
      'downleeds: unreachable (connection timeout)',
      'degradedyork: uplink dsl is down; standby lte is in use',
    ]);
    t.match(await texts('.story span'), [/^leeds is down since .*; 1 service is affected$/]);
    t.ok((await edges('.ill-sites')).bottom < height / 2);
    t.match(await texts('.site:not([data-tone=up])'), { length: 2, 0: /^leeds/, 1: /^york/ });
    t.equal(await page.locator('.site').count(), 30);
    t.strictSame(await page.evaluate(LAYOUT_FAULTS), []);
  });

t.test('on a phone the header and the timeline are short, and a tap shows the uplinks', async (t) => {
  t.ok((await edges('main')).top <= 844 / 5);
  t.notOk(await button('Compare').isVisible());
  await button('More').click();
  t.ok(await button('Compare').isVisible());
  await page.locator('.ill-sites').getByRole('link', { name: 'york' }).click();
  await holds("document.querySelector('.site-details')?.getBoundingClientRect().bottom <= innerHeight");
  t.strictSame((await texts('.site-details li')).slice(1), [
    'downdsl dsl has no carrier',
    'in uselte (standby) ',
  ]);
});

/** Takes the pictures of the console for the documents, from real agents and a played cluster of 200 sites: `node --import=tsx ops/docs/screenshots.ts`. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { openBrowser, openConsole } from '../../test/e2e/console/browser.ts';
import { createConnectedOffices } from '../../test/e2e/console/connected-scene.ts';
import { createOffices } from '../../test/e2e/console/offices-scene.ts';
import { createScene } from '../../test/e2e/console/scene.ts';
import { requirePrograms } from '../lab/packages.ts';

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
requirePrograms({ pngquant: 'pngquant' });

const { lab, sydney, service, colleague, download, deleteRoutingRule } = await createScene();
const story = [
  () => colleague('services', 'update', 'web', '--bandwidth-limit', '120'),
  () => service('voice', 2, 0, { dest_cidr: '10.1.8.0/24' }, { transport_type: 'kcp' }),
  () => service('database', 0, 1, { dest_cidr: '10.2.0.0/16' }).then(download),
  deleteRoutingRule,
  () => colleague('services', 'update', 'web', '--bandwidth-limit', '40', '--on-failure', 'reject'),
  () => colleague('routes', 'add', '--service', 'backup', '--priority', '50', '--dest-cidr', '10.4.0.0/16'),
  () => colleague('routes', 'delete', '1', '--service', 'backup', '--yes'),
];
for (const step of story) {
  await sleep(15_000);
  await step();
}

const { page, url, signIn, open, scrub, button, close } = await openConsole(sydney.agent);
const take = async (name: string, colorScheme: 'light' | 'dark', of = page) => {
  await of.emulateMedia({ colorScheme });
  await sleep(6_000);
  const small = execFileSync('pngquant', ['--nofs', '-'], { input: await of.screenshot() });
  writeFileSync(join(import.meta.dirname, 'images', `console-${name}.png`), small);
};
await page.goto(url);
await signIn(sydney.identity);
await open('Traffic');
await take('traffic', 'dark');
await scrub(0.9, 0.5);
await button('Compare').click();
await take('changes', 'light');
await close();
await lab.destroy();

const endings: (() => unknown)[] = [];
const scene = { teardown: (end: () => unknown) => void endings.unshift(end) };
async function finish(): Promise<void> {
  for (const end of endings.splice(0)) await end();
}

try {
  const offices = await createConnectedOffices(scene, ['paris', 'rome', 'lisbon', 'oslo']);
  const { agent, identity } = offices.memberOf('hq');
  for (const site of ['hq', 'rome']) offices.serve(site);
  for (const [from, mbps] of Object.entries({ paris: 24, rome: 12, lisbon: 6, oslo: 16, dr: 2 }))
    offices.download(from, 'hq', mbps);
  offices.download('paris', 'rome', 8);
  const browser = await openConsole(agent);
  scene.teardown(browser.close);
  await sleep(45_000);
  const rule = { action: 'deny', from: ['branches'], to: ['hq'], protocol: 'tcp', ports: '22,3389' };
  await offices.call('hq', 'POST', '/v1/access-rules', { ...rule, reason: 'administration stays local' });
  await browser.page.goto(browser.url);
  await browser.signIn(identity);
  await browser.page.locator('.site.hub').getByText('bit/s').waitFor();
  await take('map', 'dark', browser.page);
  await offices.cut('rome');
  await sleep(20_000);
  await offices.cut();
  await sleep(60_000);
  await browser.page.locator('.site', { hasText: 'rome' }).click();
  await take('site', 'light', browser.page);
  await finish();

  const { address, identity: admin, play } = await createOffices(scene, 200);
  play({ down: ['shop-77'], cutOff: ['shop-150'] });
  const large = await openBrowser(address);
  scene.teardown(large.close);
  await large.page.goto(large.url);
  await large.signIn(admin);
  await large.page.locator('.site.hub').getByText('bit/s').waitFor();
  await take('sites', 'light', large.page);
} finally {
  await finish();
}

await import('./report-picture.ts');

/** Takes the pictures of the console for the documents, from three real agents and a played cluster of 30: `node --import=tsx ops/docs/screenshots.ts`. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { openBrowser, openConsole } from '../../test/e2e/console/browser.ts';
import { createScene } from '../../test/e2e/console/scene.ts';
import { createThirtySites } from '../../test/e2e/console/sites-scene.ts';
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
await take('map', 'dark');
await open('Traffic');
await take('traffic', 'dark');
await scrub(0.9, 0.5);
await button('Compare').click();
await take('changes', 'light');
await close();
await lab.destroy();

const endings: (() => unknown)[] = [];
const { address, identity, supply } = await createThirtySites({ teardown: (end) => void endings.push(end) });
const large = await openBrowser(address);
await supply(large.page);
await large.page.goto(large.url);
await large.signIn(identity);
await take('sites', 'light', large.page);
await large.close();
for (const end of endings) await end();

await import('./report-picture.ts');

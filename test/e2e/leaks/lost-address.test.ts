/** Servers still reply to an address that the exit has lost. A wide route back covers it, and the entry would send those replies on. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { loseLan } from './disturbances.ts';
import { createSite } from './site.ts';

for (const back of ['direct', 'reject'] as const)
  t.test(`beside a wide route back with ${back}`, { timeout: 300_000 }, async (t) => {
    const site = await createSite(t, {
      routes: 'destination',
      transparent: false,
      owner: true,
      back,
      hub: false,
    });
    await site.flows();
    const undo = await loseLan(site, 'exit', 'addresses');
    await sleep(4_000);
    t.same(site.leaks(), []);
    await undo();
    await t.resolves(site.flows());
  });

import t from 'tap';
import { createSites } from './site.ts';

t.test('entry behind NAT', { timeout: 300_000 }, async (t) => {
  const sites = await createSites(t, { entry: 'cgnat', exit: 'public' });
  await sites.addService('entry', 'exit');
  for (const protocol of ['tcp', 'udp'] as const) await t.resolves(sites.carries('entry', 'exit', protocol));
});

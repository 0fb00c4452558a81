import t from 'tap';
import { operator } from '../scenes/operator.ts';
import { renumber } from '../scenes/renumber.ts';
import { CONNECTIONS, createSite, read } from './site.ts';

t.test(
  'connections outlive an outage in which the exit gets another address',
  { timeout: 300_000 },
  async (t) => {
    const site = await createSite(t, { env: { TPROXY_RESUME_MEGABYTES: '64' } });
    const { lab, entry } = site;
    const arctic = async (...argv: string[]) => (await operator(site, 0)(...argv)).stdout;
    const metric = async (name: string) => {
      const { text } = await entry.agent.request('GET', '/metrics');
      const samples = text.matchAll(new RegExp(`^arctic_tproxy_${name}\\b.* (\\d+)$`, 'gm'));
      return [...samples].reduce((sum, [, value]) => sum + Number(value), 0);
    };

    await site.cut();
    await renumber(lab, 'exit', 77);
    await site.allWait(entry);
    t.match(await arctic('services', 'flows', 'over-kcp'), /10\.91\.3\.4:7102 +entry +waiting \d/);
    t.match(
      await arctic('status'),
      RegExp(`${CONNECTIONS} waiting, \\d+ resumed, 0 not resumed; .* of 64 MB retained`),
    );
    t.equal(await metric('waiting_connections'), CONNECTIONS);
    await site.failedOver();
    t.ok((await metric('retained_bytes')) > 0);

    await site.mend();
    await site.lives('the line is back');
    t.match(await arctic('services', 'flows', 'over-tcp'), /10\.91\.3\.2:7102 +entry +open, resumed/);
    for (const flow of JSON.parse(await arctic('services', 'flows', 'over-kcp', '--json')))
      t.ok(flow.resumed > 0 && flow.resumable, JSON.stringify(flow));
    t.ok((await metric('resumed_total')) >= CONNECTIONS);
    t.match((await read(site.exit, '/v1/cluster/status')).resumption, { not_resumed: 0, overflows: 0 });
    await site.finish();
  },
);

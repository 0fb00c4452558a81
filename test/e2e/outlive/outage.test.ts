import t from 'tap';
import { renumber } from '../scenes/renumber.ts';
import { CONNECTIONS, createSite, read } from './site.ts';

t.test(
  'connections outlive an outage in which the exit gets another address',
  { timeout: 300_000 },
  async (t) => {
    const site = await createSite(t, { env: { TPROXY_RESUME_MEGABYTES: '64' } });
    const { lab, entry } = site;
    const metric = async (name: string) => {
      const { text } = await entry.agent.request('GET', '/metrics');
      const samples = text.matchAll(new RegExp(`^arctic_tproxy_${name}\\b.* (\\d+)$`, 'gm'));
      return [...samples].reduce((sum, [, value]) => sum + Number(value), 0);
    };

    await site.cut();
    await renumber(lab, 'exit', 77);
    await site.allWait(entry);
    t.match(await site.flows(entry), Array(CONNECTIONS).fill({ side: 'entry', waiting_ms: Number }));
    t.match((await read(entry, '/v1/cluster/status')).resumption, {
      waiting: CONNECTIONS,
      not_resumed: 0,
      budget_bytes: 64e6,
    });
    t.equal(await metric('waiting_connections'), CONNECTIONS);
    await site.failedOver();
    t.ok((await metric('retained_bytes')) > 0);

    await site.mend();
    await site.lives('the line is back');
    const flows = await site.flows(entry);
    t.equal(flows.length, CONNECTIONS);
    for (const flow of flows)
      t.ok(flow.state === 'open' && flow.resumed > 0 && flow.resumable, JSON.stringify(flow));
    t.ok((await metric('resumed_total')) >= CONNECTIONS);
    t.match((await read(site.exit, '/v1/cluster/status')).resumption, { not_resumed: 0, overflows: 0 });
    await site.finish();
  },
);

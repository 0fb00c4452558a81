/** The wait of a connection is bounded. */
import t from 'tap';
import { operator } from '../scenes/operator.ts';
import { CONNECTIONS, createSite, read, within } from './site.ts';

t.setTimeout(1_800_000);
const LONG = { timeout: 600_000 };

t.test('both ends are reset after TPROXY_RESUME_SECONDS', LONG, async (t) => {
  const site = await createSite(t, { env: { TPROXY_RESUME_SECONDS: '12' } });
  const began = Date.now();
  await site.cut();
  t.ok((await site.allReset()) - began >= 11_000, 'not earlier');
  for (const member of [site.entry, site.exit]) {
    const { resumption } = await read(member, '/v1/traffic');
    t.match(resumption, { waiting: 0, not_resumed: CONNECTIONS, retained_bytes: 0 });
  }
  t.match((await operator(site, 0)('status')).stdout, `${CONNECTIONS} not resumed`);
});

t.test('with TPROXY_RESUME_SECONDS=0 nothing is retained, and a lost link resets', LONG, async (t) => {
  const site = await createSite(t, { env: { TPROXY_RESUME_SECONDS: '0' } });
  for (const flow of await site.flows(site.entry)) t.match(flow, { resumable: false, retained_bytes: 0 });
  await site.cut();
  await site.allReset();
});

t.test('both ends are reset 30 s after the cut once a fallback exit has taken over', LONG, async (t) => {
  const site = await createSite(t, {
    agents: ['entry', 'exit', 'spare'],
    env: { TPROXY_RESUME_SECONDS: '3600' },
  });
  const began = Date.now();
  await site.lab.exec('exit', [
    'nft',
    'table inet cut { chain in { type filter hook input priority 0; iifname wan0 drop; }; }',
  ]);
  await within('the spare has taken over', async () =>
    (await site.services()).every((one) => one.carried_by?.skipped),
  );
  await within('the entry gives up', async () => (await site.flows(site.entry)).length === 0);
  t.ok(Date.now() - began >= 29_000, 'not earlier');
  await site.lab.exec('exit', ['nft', 'delete table inet cut']);
  await site.allReset();
});

t.test("a fallback exit ends no connection while the entry's own line is down", LONG, async (t) => {
  const site = await createSite(t, { agents: ['entry', 'exit', 'spare'] });
  const table = (rule: string) => site.lab.exec('entry', ['nft', rule]);
  const drop = (match: string) =>
    table(`table inet cut { chain in { type filter hook prerouting priority -500; ${match} drop; }; }`);
  const { address } = await read(site.entry, `/v1/peers/${site.exit.identity.peer_id}`);
  await drop(`ip saddr ${address.split(':')[0]}`);
  await within('the spare has taken over', async () =>
    (await site.services()).every((one) => one.carried_by?.skipped),
  );
  await drop('iifname wan0');
  await within('the connections have waited for 45 s, or have ended', async () =>
    (await site.flows(site.entry)).every(({ waiting_ms }) => waiting_ms > 45_000),
  );
  await table('delete table inet cut');
  await site.lives('the line is back');
});

/** Closed ports: links take the API's port, and the tunnel takes a link. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { watchLine } from '../../../ops/lab/line-counters.ts';
import { createSite } from '../outlive/site.ts';
import { createSites, within } from './site.ts';

const LIMIT = { timeout: 600_000 };
const BOTH = ['api_port', 'tunnel_link'];
t.setTimeout(1_800_000);

type Sites = Awaited<ReturnType<typeof createSites>>;

/** Closes the usual ports in both directions. */
const closePorts = ({ lab }: Sites, site: string) =>
  lab.exec(site, [
    'nft',
    `table inet hotel { chain in { type filter hook prerouting priority -500; iif lo accept;
      meta l4proto { tcp, udp } th dport { 61000, 51840 } drop; udp sport { 61000, 51840 } drop; tcp sport 61000 drop; }; }`,
  ]);
const uses = (sites: Sites, site: string, peer: string, fallbacks: readonly string[]) =>
  within(`${site} uses ${fallbacks.join(' and ') || 'the usual ports'}`, async () => {
    const row = await sites.call(site, 'GET', `/v1/peers/${sites.idOf(peer)}`);
    return String(row.fallbacks ?? []) === String(fallbacks);
  });

t.test("a branch behind NAT that reaches only the API's port is an entry and an exit", LIMIT, async (t) => {
  // No link may need the operators' networks.
  const env = { API_OPERATOR_NETWORKS: '10.91.0.0/16' };
  const sites = await createSites(t, { branch: 'cgnat', hq: 'public' }, { env });
  const { lab, arctic, call } = sites;
  const settings = { on_failure: 'reject', transport_type: 'auto' };
  async function carries(from: string, to: string, when: string): Promise<void> {
    for (const protocol of ['tcp', 'udp'] as const) await sites.carries(from, to, protocol);
    t.pass(when);
  }
  const recorded = async (type: string) =>
    (await call('branch', 'GET', `/v1/events?type=peer.${type}`)).events.length >= 2;
  await closePorts(sites, 'hq');

  const inward = await sites.addService('hq', 'branch', settings);
  await carries('hq', 'branch', 'the branch calls back');
  await uses(sites, 'hq', 'branch', BOTH);
  await call('hq', 'DELETE', inward);

  const outward = await sites.addService('branch', 'hq', settings);
  await carries('branch', 'hq', 'the branch dials');
  await uses(sites, 'branch', 'hq', BOTH);
  await within('the verdict', async () => (await call('branch', 'GET', outward)).verdict.cause === null);
  await within('both beginnings are recorded', () => recorded('fallback_began'));
  const status = (await arctic('branch', 'status')).stdout.replace(/\s+/g, ' ');
  t.match(status, /note: links with peer hq use the API's port.*note: the tunnel to peer hq uses TCP/);
  t.match((await arctic('branch', 'peers', 'get', 'hq')).stdout, /Fallback:? +links use the API's port; the/);
  t.match((await arctic('branch', 'history', 'hq')).stdout, /the tunnel to peer hq uses TCP/);
  for (const site of sites.names) t.same(await sites.complaints(site), [], `doctor on ${site}`);

  await lab.restartAgent('hq');
  await carries('branch', 'hq', 'after a restart of the exit');

  await lab.exec('hq', ['nft', 'delete table inet hotel']);
  await uses(sites, 'branch', 'hq', []);
  await uses(sites, 'hq', 'branch', []);
  await carries('branch', 'hq', 'on the usual ports');
  await t.resolves(within('both ends are recorded', () => recorded('fallback_ended')));
});

t.test('a site that may only dial TCP 443 joins and carries everything', LIMIT, async (t) => {
  const sites = await createSites(t, { branch: 'public', hq: 'public' }, { apiPort: 443, join: false });
  await sites.lab.exec('branch', [
    'nft',
    `table inet hotel { chain out { type filter hook postrouting priority 500; oifname wan0 tcp dport 443 accept; oifname wan0 drop; }; }`,
  ]);
  await sites.call('branch', 'POST', '/v1/peers', { address: sites.memberOf('hq').agent.address });
  await sites.addService('branch', 'hq', { on_failure: 'reject', transport_type: 'auto' });
  for (const protocol of ['tcp', 'udp'] as const) await sites.carries('branch', 'hq', protocol);
  await t.resolves(uses(sites, 'branch', 'hq', BOTH));
});

t.test('connections outlive a closed carrier port, restarts and the return', LIMIT, async (t) => {
  const site = await createSite(t, { link: { rateMbit: 20, delayMs: 20 }, descriptorStore: true });
  const { lab } = site;
  const busyOnApiPort = async () =>
    (await lab.exec('exit', ['ss', '-Htnm', 'state', 'established', 'sport = :8080'])).stdout.match(/rb\d+/g)
      ?.length ?? 0;
  await site.cut('meta l4proto { tcp, udp } th dport 61000');
  await site.lives('the carrier port is closed');
  t.ok((await busyOnApiPort()) >= 8, "the links are on the API's port");
  for (const host of ['exit', 'entry']) {
    await lab.restartAgent(host);
    await site.lives(`the ${host} has restarted`);
  }
  await site.mend();
  await within('the links return', async () => (await busyOnApiPort()) < 4);
  await site.lives('the carrier port is open again');
  await site.finish();
});

t.test("an idle pair on the API's port alone sends at most 15 MB a day", LIMIT, async (t) => {
  const SECONDS = 120;
  const sites = await createSites(t, { entry: 'public', exit: 'public' });
  await closePorts(sites, 'exit');
  await sites.addService('entry', 'exit', { transport_type: 'auto' });
  await uses(sites, 'entry', 'exit', BOTH);
  const counters = await watchLine(sites.lab, 'entry');
  // Gossip rests a minute after the last change.
  await sleep(90_000);
  const start = counters();
  await sleep(SECONDS * 1_000);
  const end = counters();
  const aDay = ((end.sent + end.received - start.sent - start.received) * 86_400) / SECONDS / 1e6;
  t.ok(aDay <= 15, `${aDay.toFixed(1)} MB a day`);
});

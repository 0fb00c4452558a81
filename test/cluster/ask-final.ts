/** Asks for the state at the end: usage, roles, the proofs of each history, and the metrics of all sites. It judges nothing. */
import type { Answer } from '../../cli/answers.ts';
import { askBundle } from './ask-bundle.ts';
import { iso } from './ask-past.ts';
import type { Cluster, Site, Span } from './contract.ts';
import type { Effect } from './effects.ts';
import { READING } from './manual.ts';
import { endsOf, enteringAt, HUB, servicesOf, workloadsOf } from './plan.ts';
import { type Audit, bytesAt, type Final, type Usage } from './record.ts';
import { call } from './world.ts';

const HOUR_MS = 3_600_000;
/** audit-format.md. */
const MAX_WITNESSES = 8;

async function usageOf(cluster: Cluster, since: number): Promise<Usage[]> {
  const { plan, ids } = cluster;
  const ends = servicesOf(plan).flatMap((one) =>
    endsOf(one).map((site) => ({ site, service: one.name, id: ids[one.name] as string })),
  );
  const bytesOf = (end: (typeof ends)[number], bound: 'least' | 'most') =>
    workloadsOf(plan, end.service).reduce((sum, one) => sum + bytesAt(cluster.witnessed(one), end, bound), 0);
  const before = ends.map((end) => ({ ...end, least: bytesOf(end, 'least') }));
  await cluster.sleep(2 * READING);
  const found: Omit<Usage, 'most'>[] = [];
  for (const end of before) {
    const path = `/v1/usage?by=client&since=${iso(since - HOUR_MS)}&service=${end.id}`;
    const { rows, total } = await call<Answer<'GET /v1/usage'>>(cluster, end.site, 'GET', path);
    const sum = (row: typeof total) => row.sent_bytes + row.received_bytes;
    const clients = Object.fromEntries(
      rows.flatMap((row) => (row.key === null ? [] : [[row.key, sum(row)]])),
    );
    found.push({ ...end, bytes: sum(total), clients });
  }
  // The witnesses report their counts at intervals too.
  await cluster.sleep(READING);
  return found.map((one) => ({ ...one, most: bytesOf(one, 'most') }));
}

/** An auditor checks the history of each host, with the other hosts as its witnesses. */
async function auditsOf(cluster: Cluster, ended: number, directory: string): Promise<Audit[]> {
  const { plan, arctic } = cluster;
  const identityOf = (site: Site) =>
    call<{ public_key: string }>(cluster, site, 'GET', '/v1/cluster/identity');
  const keys = (await Promise.all(plan.sites.map(identityOf))).map(({ public_key }) => public_key).join();
  async function audit(site: Site, ...flags: string[]) {
    const file = `${directory}/history-${site}.jsonl`;
    const written = await arctic(site, 'audit', 'export', '--with-witnesses', '--file', file, ...flags);
    if (written.code !== 0) return { faults: [written.stderr], losses: 0 };
    const count = site === HUB ? String(Math.min(plan.sites.length - 1, MAX_WITNESSES)) : '1';
    const { stdout } = await arctic(
      site,
      'audit',
      'verify',
      file,
      '--root-key',
      keys,
      '--witnesses',
      count,
      '--json',
    );
    const { faults, losses = [] }: { faults: { what: string }[]; losses?: unknown[] } = JSON.parse(stdout);
    return { faults: faults.map(({ what }) => what), losses: losses.length };
  }
  return Promise.all(
    plan.sites.map(async (site) => {
      const whole = await audit(site);
      const { faults } = whole.losses === 0 ? whole : await audit(site, '--since', iso(ended));
      return { site, losses: whole.losses, faultsOfWhole: whole.faults, faults };
    }),
  );
}

/** Does what the Prometheus of the head office does: it discovers the members there, and scrapes each through that agent. */
async function scrapeAll(cluster: Cluster): Promise<Final['scraped']> {
  const { plan, peers, ids } = cluster;
  const scraped: Record<Site, boolean> = {};
  for (const { labels } of await call<Answer<'GET /v1/metrics/targets'>>(
    cluster,
    HUB,
    'GET',
    '/v1/metrics/targets',
  )) {
    const site = labels['instance'] ?? '';
    const { text } = await cluster.request(HUB, 'GET', labels['__metrics_path__'] ?? '');
    const verdicts = enteringAt(plan, site).map(
      ({ name }) => `arctic_service_verdict{service="${ids[name]}",name="${name}"`,
    );
    scraped[site] =
      !(site in scraped) &&
      [`peer_id="${peers[site]}"} 1`, ...verdicts].every((piece) => text.includes(piece));
  }
  return scraped;
}

/** Without a `directory` for the exports, no history is audited. */
export async function askFinal(
  cluster: Cluster,
  life: Span,
  effects: readonly Effect[],
  directory?: string,
): Promise<Final> {
  const rolesAt = async (site: Site) =>
    (await call<Answer<'GET /v1/peers'>>(cluster, site, 'GET', '/v1/peers')).peers.map(({ name, role }) => ({
      site,
      peer: name,
      role: role ?? 'full',
    }));
  const [usage, audits] = await Promise.all([
    usageOf(cluster, life.from),
    directory === undefined ? [] : auditsOf(cluster, life.until, directory),
  ]);
  const roles = (await Promise.all(cluster.plan.sites.map(rolesAt))).flat();
  const bundle = directory === undefined ? undefined : await askBundle(cluster, life, effects, directory);
  return { usage, audits, ...(bundle && { bundle }), roles, scraped: await scrapeAll(cluster) };
}

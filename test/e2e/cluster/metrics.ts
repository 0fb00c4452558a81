/** Does what the Prometheus of the head office does: it discovers the members there, and scrapes each through that agent. */
import type { Answer } from '../../../cli/answers.ts';
import type { Cluster } from './cluster.ts';
import { SERVICES, SITES } from './plan.ts';

export async function unwatchedSites({ call, scrape, peers, ids }: Cluster): Promise<string[]> {
  // A release has no service discovery.
  if (process.env['CLUSTER_RELEASE']) return [];
  const targets = await call<Answer<'GET /v1/metrics/targets'>>('hq', 'GET', '/v1/metrics/targets');
  const wrong: string[] = [];
  if (targets.length !== SITES.length) wrong.push(`the discovery lists ${targets.length} targets`);
  for (const site of SITES) {
    const path = targets.find(({ labels }) => labels['instance'] === site)?.labels['__metrics_path__'];
    const text = path === undefined ? 'it is not discovered' : await scrape(path);
    const expected = [
      `peer_id="${peers[site]}"} 1`,
      ...SERVICES.filter(({ entry }) => entry === site).map(
        ({ name }) => `arctic_service_verdict{service="${ids[name]}",name="${name}"`,
      ),
    ];
    for (const piece of expected)
      if (!text.includes(piece)) wrong.push(`the metrics of ${site} lack ${piece}: ${text.slice(0, 200)}`);
  }
  return wrong;
}

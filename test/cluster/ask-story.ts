/** Asks the head office for the story of the whole cluster, now and afterwards. It judges nothing. */
import type { Answer } from '../../cli/answers.ts';
import type { Cluster, Site, Span } from './contract.ts';
import type { Effect } from './effects.ts';
import { HUB } from './plan.ts';
import type { Told } from './record.ts';
import { instant } from './spans.ts';
import { call, run } from './world.ts';

type Observations = Answer<'GET /v1/timeline/observations'>;

async function incidentsAt(cluster: Cluster, ...flags: string[]): Promise<Told['incidents']> {
  const { story }: Answer<'GET /v1/problems'> = JSON.parse(
    await run(cluster, HUB, 'status', '--json', ...flags),
  );
  if (story === undefined) throw new Error('status has no story');
  return story.incidents.map(({ cause, severity, sites, services }) => ({
    cause,
    severity,
    sites,
    services,
  }));
}

const downIn = ({ siteOfPeer }: Cluster, { observations }: Observations) =>
  observations.flatMap(({ id, state }) => (state === 'down' && siteOfPeer.get(id)) || []);

/** Plain `status`, the map and the metrics. */
export async function storyNow(cluster: Cluster): Promise<Omit<Told, keyof Span>> {
  const incidents = await incidentsAt(cluster);
  const map = await call<Observations>(cluster, HUB, 'GET', '/v1/timeline/observations');
  const { text } = await cluster.request(HUB, 'GET', '/metrics');
  const names = (pattern: RegExp) => [...text.matchAll(pattern)].map(([, name = '']) => name);
  return {
    incidents,
    downOnMap: downIn(cluster, map),
    metrics: {
      unreachable: names(/^arctic_peer_unreachable\{.*name="([^"]*)".*\} 1$/gm),
      unencrypted: names(/^arctic_silent_site_service\{.*name="([^"]*)".*traffic="direct".*\} 1$/gm),
    },
  };
}

/** `status --at`, and each stopped site's own row of the map, for the middle of each time without a working agent. */
export async function storiesThen(cluster: Cluster, effects: readonly Effect[]): Promise<Told[]> {
  const stops = effects.flatMap(({ name, began, ending }) => {
    const [, site] = /^(?:stopped|killed) (.+)$/.exec(name) ?? [];
    return site === undefined ? [] : { site, ms: Math.round((began + ending) / 2) };
  });
  const told: Told[] = [];
  for (const { ms } of stops) {
    const at = new Date(ms).toISOString();
    const downOnMap: Site[] = [];
    for (const site of new Set(stops.map((one) => one.site))) {
      const map = await call<Observations>(cluster, site, 'GET', `/v1/timeline/observations?at=${at}`);
      if (downIn(cluster, map).includes(site)) downOnMap.push(site);
    }
    told.push({ ...instant(ms), incidents: await incidentsAt(cluster, '--at', at), downOnMap });
  }
  return told;
}

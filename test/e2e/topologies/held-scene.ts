import { type createSites, within } from './site.ts';

export type Sites = Awaited<ReturnType<typeof createSites>>;

export const seen = (sites: Sites, by: string, peer: string) =>
  sites.call(by, 'GET', `/v1/peers/${sites.idOf(peer)}`);

export const reaches = (sites: Sites, by: string, peer: string, way: string) =>
  within(`${by} reaches ${peer}: ${way}`, async () => {
    const { state, reached_by } = await seen(sites, by, peer);
    return state === 'active' && reached_by === way;
  });

/** A request that the agent of `by` forwards. */
export function forward(
  sites: Sites,
  by: string,
  peer: string,
  method: string,
  path: string,
  body?: unknown,
) {
  const { agent, token } = sites.memberOf(by);
  return agent.request(method, path, { token, headers: { 'x-arctic-peer': sites.idOf(peer) }, body });
}

/** The id of the agent that answers such a request. */
export const answerer = async (sites: Sites, by: string, peer: string): Promise<string | undefined> =>
  (await forward(sites, by, peer, 'GET', '/v1/cluster/identity')).json<{ peer_id?: string }>().peer_id;

/** A request may hang on a connection whose NAT mapping was lost a moment ago, so each try is short. */
export const answers = (sites: Sites, by: string, peer: string) =>
  within(`${by} asks ${peer}`, async () => {
    const { agent, token } = sites.memberOf(by);
    const headers = { 'x-arctic-peer': sites.idOf(peer) };
    const { text } = await agent.request('GET', '/v1/cluster/identity', { token, headers, timeout: 2_000 });
    return text.includes(`"peer_id":"${sites.idOf(peer)}"`);
  });

/** The findings of `doctor` about peers, as `severity code`. */
export async function peerFindings(sites: Sites, site: string): Promise<string[]> {
  const { findings } = JSON.parse((await sites.arctic(site, 'doctor', '--json')).stdout);
  return (findings as Record<string, string>[])
    .filter(({ area }) => area === 'peers')
    .map(({ severity, code }) => `${severity} ${code}`);
}

/** The local events of `by` that call the peer unreachable. */
export async function losses(sites: Sites, by: string, peer: string): Promise<number> {
  const path = `/v1/events?type=peer.unreachable&entity=${sites.idOf(peer)}`;
  return (await sites.call(by, 'GET', path)).events.length;
}

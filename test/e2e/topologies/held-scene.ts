/** The steps of the tests on peers that cannot be dialed. */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { LabHost } from '../../../ops/lab/lab.ts';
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

/** The settings for a new self-signed certificate. */
export function withCertificate({ name, directory }: LabHost): Record<string, string> {
  const [cert, key] = [join(directory, 'api.crt'), join(directory, 'api.key')];
  mkdirSync(directory, { recursive: true });
  const words = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 9 -subj /CN=${name}`;
  execFileSync('openssl', [...words.split(' '), '-keyout', key, '-out', cert], { stdio: 'ignore' });
  return { API_TLS_CERT: cert, API_TLS_KEY: key };
}

import { join } from 'node:path';
import { ROOT } from '../../../ops/lab/lab.ts';

export const RECORDINGS = join(ROOT, 'fixtures/releases');
export const archiveOf = (release: string): string => join(RECORDINGS, `${release}.tar.gz`);

const fields = (rows, ...names: string[]) => rows.map((row) => names.map((name) => row[name] ?? null));

/** By path, the part of an answer that follows from the stored data alone. */
export const QUESTIONS = {
  '/v1/peers': ({ peers }) => fields(peers, 'id', 'name', 'public_key', 'role'),
  '/v1/sites': ({ layout, sites }) => [layout, fields(sites, 'id', 'name', 'networks')],
  '/v1/services': ({ services }) =>
    fields(services, 'id', 'name', 'source_peer_id', 'target_peer_id', 'on_failure', 'route_count'),
  '/v1/access-rules': ({ rules }) => rules,
};

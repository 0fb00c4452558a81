import { EXIT } from '../../src/vocabulary/errors.ts';
import { FEATURES, supports } from '../../src/vocabulary/features.ts';
import type { Answer, ItemOf } from '../answers.ts';
import { Failure } from '../failure.ts';
import type { Client } from './client.ts';

export type AccessRule = ItemOf<Answer<'GET /v1/access-rules'>['rules']>;

export const knowsAccessRules = async (client: Client): Promise<boolean> =>
  supports((await client.get('/v1/cluster/identity')).version, 'accessRules');

/** An older agent would only say that it does not know the path. */
export async function requireAccessRules(client: Client): Promise<void> {
  if (await knowsAccessRules(client)) return;
  throw new Failure(
    EXIT.general,
    `the agent at ${client.endpoint().base} does not support access rules. Nothing was changed. Upgrade it to v${FEATURES.accessRules.since} or later, or use --url to ask another member.`,
  );
}

/** An older agent has none. */
export const accessRulesOf = async (client: Client): Promise<readonly AccessRule[]> =>
  (await knowsAccessRules(client)) ? (await client.get('/v1/access-rules')).rules : [];

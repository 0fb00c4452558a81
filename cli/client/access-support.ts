import type { Answer, ItemOf } from '../answers.ts';
import type { Client } from './client.ts';

export type AccessRule = ItemOf<Answer<'GET /v1/access-rules'>['rules']>;

export const accessRulesOf = async (client: Client): Promise<readonly AccessRule[]> =>
  (await client.get('/v1/access-rules')).rules;

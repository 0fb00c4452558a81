import { supports } from '../../events/features.ts';
import type { Client } from '../client/client.ts';

/** Whether the asked agent writes a role or a replacement with the admission. An older one needs a second request. */
export const takesTerms = async (client: Client): Promise<boolean> =>
  supports((await client.get('/v1/cluster/identity')).version, 'admissionTerms');

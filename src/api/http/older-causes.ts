/** A full member before 1.10 discards the whole answer of a limited member if it has a cause that is new. So it gets the nearest old one. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { fullMembers } from '../../../projections/roles.ts';
import { supports } from '../../vocabulary/features.ts';
import { HOP_HEADER } from '../auth/hop.ts';
import type { ApiContext } from '../context.ts';
import { serialise } from './json.ts';

const asReleased = (json: string): string => json.replaceAll('"cause":"local_network"', '"cause":"no_route"');

export const serialiseFor =
  ({ views, identity }: Pick<ApiContext, 'views' | 'identity'>) =>
  (request: FastifyRequest, reply: FastifyReply, answer: unknown) => {
    const mayBeOlder =
      HOP_HEADER in request.headers &&
      views.peers.get(identity.peerId)?.role !== undefined &&
      fullMembers(views).some(({ agent_version }) => !supports(agent_version, 'networkRecords'));
    return serialise(request, reply, answer, mayBeOlder ? asReleased : undefined);
  };

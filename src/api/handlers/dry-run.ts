/** The twin of a change under `/v1/dry-run`. It runs the change's own handler, which the executor ends before the append. */
import type { FastifyRequest, RouteOptions } from 'fastify';
import { Type } from 'typebox';
import { withoutPeerNames } from '../../../projections/effect/routing.ts';
import { DryRun } from '../../commands/dry-run.ts';
import { covers } from '../../commands/scopes.ts';
import { inSlices } from '../../scheduling/slices.ts';
import { dryRunPath, MAX_NETWORKS_LENGTH, parseNetworks } from '../../vocabulary/dry-run.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { lackingScope } from '../auth/gatekeeper.ts';
import type { ApiContext } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { strict } from '../schemas/fields.ts';

export const Networks = Type.String({
  maxLength: MAX_NETWORKS_LENGTH,
  description:
    "Other hosts' own networks, from their `/v1/networks`: `PEER_ID CIDR LEADS_TO...` for each, separated by commas.",
});

export function networksIn({ query }: FastifyRequest, context: ApiContext) {
  const networks = parseNetworks((query as { networks?: string }).networks ?? '');
  if (networks !== undefined) return networks.set(context.identity.peerId, context.networks());
  const message = 'must list PEER_ID CIDR for each network, separated by commas';
  throw new ArcticError('INVALID_REQUEST', `networks ${message}.`, [
    { pointer: 'querystring/networks', message },
  ]);
}

export function dryRunRoute(route: RouteOptions, context: ApiContext): RouteOptions {
  const { method, url, schema, handler, preValidation } = route;
  const query = Type.IsObject(schema?.querystring) ? schema.querystring.properties : {};
  return {
    method,
    url: dryRunPath(url),
    schema: { ...schema, querystring: Type.Object({ ...query, networks: Type.Optional(Networks) }, strict) },
    ...(preValidation && { preValidation }),
    async handler(request, reply) {
      const { caller } = request;
      if (!covers(caller.scopes, 'services.read')) throw lackingScope(caller, 'services.read');
      const networks = networksIn(request, context);
      try {
        await handler.call(request.server, request, reply);
      } catch (error) {
        if (!(error instanceof DryRun)) throw error;
        // A limited member has the names in its own log.
        const seesPeers = caller.site !== undefined || covers(caller.scopes, 'peers.read');
        const effect = error.effect(networks, seesPeers ? undefined : withoutPeerNames);
        const { count, services } = error;
        return { dry_run: true, count, services, effect: await inSlices(effect, clientGone(reply)) };
      }
      throw new Error(`${method} ${url} has no command for a dry run to end`);
    },
  };
}

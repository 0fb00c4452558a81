/** The state of the whole cluster in one request, reduced to the caller's scopes. */
import { Type } from 'typebox';
import { connectedText } from '../../../projections/verdict/site-text.ts';
import { covers } from '../../commands/scopes.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { ApiContext, App } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { licenseResource } from '../resources.ts';
import { strict } from '../schemas/fields.ts';
import { resumptionOf } from '../traffic/traffic.ts';
import { presentState } from './present.ts';

const StateQuery = Type.Object(
  {
    details: Type.Optional(
      Type.Boolean({
        description: "Add `story`, each member's conditions, and the connections between the sites.",
      }),
    ),
    max_age: Type.Optional(
      Type.Integer({
        minimum: 0,
        maximum: 3_600,
        description:
          'A limited member asks its hubs for their reports. It reuses a report for so many seconds, unless that hub has recorded an event. The default is 0.',
      }),
    ),
  },
  strict,
);

const WITHOUT_PEERS = {
  sites: undefined,
  story: undefined,
  members: [],
  problems: [],
  missing: [],
  peers: [],
};

export function stateEndpoints(app: App, context: ApiContext): void {
  const { identity, clock, options, traffic } = context;

  app.get('/v1/status', { schema: { querystring: StateQuery } }, async ({ query, caller }, reply) => {
    const { details = false, max_age = 0 } = query;
    const sees = {
      peers: covers(caller.scopes, 'peers.read'),
      services: covers(caller.scopes, 'services.read'),
    };
    const question = { details, sees, maxAgeMs: 1_000 * max_age, signal: clientGone(reply) };
    const found = await presentState(context, question);
    const state = sees.peers ? found : { ...found, ...WITHOUT_PEERS };
    const hasSite = state.members.some(({ is_local, site_id }) => is_local && site_id !== null);
    return {
      ...{ peer_id: identity.peerId, time: isoTime(clock.now()), version: options.version },
      license_state: licenseResource(context).state,
      summary: state.sites
        ? `${connectedText(state.sites)}${hasSite ? '' : ' This host is in no site.'}`
        : null,
      ...state,
      ...(!details && { story: undefined }),
      ...(!sees.services && { services: null }),
      ...(!covers(caller.scopes, 'history.read') && { repairs: [], repair_count: 0 }),
      resumption: resumptionOf(traffic.stats()),
    };
  });
}

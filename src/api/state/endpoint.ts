/** The state of the whole cluster in one request, reduced to the caller's scopes. */
import { Type } from 'typebox';
import { connectedText } from '../../../projections/verdict/site-text.ts';
import { covers } from '../../commands/scopes.ts';
import type { ApiContext, App } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { Moment } from '../http/moment.ts';
import { licenseResource } from '../resources.ts';
import { strict } from '../schemas/fields.ts';
import { reachIn } from '../timeline/endpoints.ts';
import { readerOf } from '../timeline/reader.ts';
import { resumptionOf } from '../traffic/traffic.ts';
import { pastState } from './past.ts';
import { presentState } from './present.ts';

const StateQuery = Type.Object(
  {
    at: Type.Optional(Moment),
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
  ways: undefined,
  story: undefined,
  members: [],
  problems: [],
  missing: [],
  peers: [],
};

export function stateEndpoints(app: App, context: ApiContext): void {
  const { identity, log, directory, options, traffic } = context;

  app.get('/v1/status', { schema: { querystring: StateQuery } }, async ({ query, caller }, reply) => {
    const { details = false, max_age = 0 } = query;
    const sees = {
      peers: covers(caller.scopes, 'peers.read'),
      services: covers(caller.scopes, 'services.read'),
      history: covers(caller.scopes, 'history.read'),
    };
    const question = { details, sees, maxAgeMs: 1_000 * max_age, signal: clientGone(reply) };
    if (query.at !== undefined) await log.indexed();
    const at = reachIn(context, query.at, 'at');
    const found = await (query.at === undefined
      ? presentState(context, question)
      : pastState(context, at, readerOf(caller.scopes, directory.nameOf), question));
    const state = sees.peers ? found : { ...found, ...WITHOUT_PEERS };
    const hasSite = state.members.some(({ is_local, site_id }) => is_local && site_id !== null);
    const note = hasSite || query.at !== undefined ? '' : ' This host is in no site.';
    const waiting_hosts = sees.peers && query.at === undefined ? context.waitingHosts.list() : [];
    return {
      ...{ peer_id: identity.peerId, time: at.time, version: options.version },
      license_state: licenseResource(context).state,
      summary: state.sites ? connectedText(state.sites, query.at !== undefined) + note : null,
      ...state,
      ...(waiting_hosts.length > 0 && { waiting_hosts }),
      ...(!details && { story: undefined }),
      ...(!sees.services && { services: null }),
      ...(!sees.history && { repairs: [], repair_count: 0 }),
      resumption: resumptionOf(traffic.stats()),
    };
  });
}

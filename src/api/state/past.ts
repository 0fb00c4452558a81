/** The state of the cluster at a past moment, from the history of the cluster and this host's own record. */

import { pastAt } from '../../../projections/history/past.ts';
import { waysAt } from '../../../projections/history/ways.ts';
import { siteServiceIds } from '../../../projections/verdict/roster.ts';
import { siteStates } from '../../../projections/verdict/site-states.ts';
import { pairWays } from '../../../projections/verdict/site-ways.ts';
import { verdictFrom } from '../../../projections/verdict/verdict.ts';
import type { ServiceView } from '../../../projections/views.ts';
import { isMember } from '../../commands/peers.ts';
import { inSlices } from '../../scheduling/slices.ts';
import { configuredSites } from '../configured-sites.ts';
import type { ApiContext } from '../context.ts';
import { observationsThen } from '../timeline/observations.ts';
import type { Reader } from '../timeline/reader.ts';
import type { Reached } from '../timeline/states.ts';
import { describeMember } from './members.ts';
import type { Question } from './present.ts';
import { problemsIn } from './problems.ts';
import { describeService } from './services.ts';

const CONTACTS = { up: 'active', degraded: 'pending', down: 'unreachable', unknown: 'unknown' } as const;
const NO_HISTORY = { incidents: [], unrouted: [], missing: [], exits: [], sites: [] } as const;

export async function pastState(context: ApiContext, at: Reached, reader: Reader, question: Question) {
  const { details, sees, signal } = question;
  const self = context.identity.peerId;
  const ms = Date.parse(at.time);
  const moment = { first: ms, last: ms };
  const { fold: then } = await pastAt({ ...context.projections.history, signal }, { position: at.position });
  const rows = await inSlices(observationsThen(context, reader, then, { ...at, ms }), signal);
  const own = new Map(rows.map((one) => [one.id, one]));
  const rateOf = await inSlices(context.measurements.ratesAt(ms), signal);
  const history = sees.history
    ? await context.askPast('cluster', { since: moment, until: moment, limit: 0 }, signal)
    : NO_HISTORY;
  const { incidents, unrouted, missing } = history;
  const story = { incidents, unrouted, missing };
  const heard = new Map(history.sites.flatMap((site) => site.gateway_ids.map((id) => [id, site])));

  // The history dates an outage from the last packet. This host noticed it later, or was down itself.
  const members = then.peers
    .list()
    .filter(isMember)
    .map(({ id, name, address, site_id = null }) => {
      const { state = 'unknown', reason = null, uplinks = [] } = own.get(id) ?? {};
      const site = heard.get(id);
      const isUnheard = site?.state.endsWith('down') && site.outages.at(-1)?.cause !== 'lan';
      const contact = isUnheard
        ? 'unreachable'
        : state === 'unknown' && site?.state === 'available'
          ? 'active'
          : CONTACTS[state];
      return {
        ...{ id, name, address, site_id, is_local: id === self, error: null },
        ...describeMember(contact, reason, uplinks),
      };
    });

  const fates = new Map(incidents.flatMap(({ services }) => services).map((one) => [one.id, one]));
  const exitsOf = new Map(history.exits.map((one) => [one.service_id, one]));
  const siteOf = (peer: string) => then.peers.get(peer as ServiceView['target_peer_id'])?.site_id ?? peer;
  /** Another entry's record gives its exits, and the incidents the fate of its traffic. */
  function verdictOf({ id, target_peer_id, on_failure }: ServiceView) {
    const [used, fate] = [exitsOf.get(id), fates.get(id)];
    const isFallback = used !== undefined && siteOf(used.tcp) !== siteOf(target_peer_id);
    const fallback = isFallback ? { peer_id: used.tcp, reason: 'the preferred exit was down' } : null;
    if (used) return verdictFrom({ faults: [], exits: { tcp: used.tcp, tunnel: used.tunnel, fallback } });
    if (fate === undefined || fate.inferred || fate.traffic === 'fallback') return undefined;
    const fault = {
      traffic: fate.traffic,
      protocols: 'all',
      cause: 'exit_down',
      detail: null,
      since: null,
    } as const;
    return verdictFrom({ faults: [{ ...fault, on_failure }], exits: null });
  }
  const joined = (sees.services ? then.services.list() : []).map((service) => ({
    ...service,
    verdict: own.get(service.id)?.verdict ?? verdictOf(service),
    bits_per_second: rateOf(service.id),
  }));

  const { layout, all } = then.sites();
  const list = { layout: layout ?? null, sites: layout ? all.map(configuredSites(then)) : [] };
  const peers = members.map(({ id, contact, uplinks }) => ({
    ...{ id, last_seen_at: null, uplink_states: uplinks, unrelated: contact === 'unknown' },
    state: contact === 'unknown' ? 'unreachable' : contact,
    // A dead link with a working detour is no outage.
    reached_by:
      heard.get(id)?.state === 'available' && heard.get(id)?.gateway_ids.length === 1 ? 'member' : null,
    is_local: id === self && contact === 'active',
  }));
  const wayTo = waysAt(context.log, { ...at, ms });
  const ways = all.flatMap(({ id }) => wayTo(id) ?? []).filter(({ reason }) => reason !== 'quiet');
  const sites = layout && siteStates({ ...list, peers, services: joined, incidents, ways });
  const siteServices = siteServiceIds(list);
  const services = joined
    .filter(({ id }) => details || !siteServices.has(id))
    .map(({ id, name, source_peer_id, target_peer_id, verdict: known, bits_per_second }) => {
      const fate = fates.get(id);
      // The record of another entry has no counts, so its incident tells more than its exits do.
      const isTold = !own.has(id) && fate !== undefined && fate.traffic !== 'fallback';
      const verdict = (!isTold && known) || verdictFrom({ faults: [], exits: null });
      return {
        ...{ id, name, source_peer_id, exit_id: target_peer_id, verdict, bits_per_second },
        ...{
          route_count: then.routes.countOf(id),
          is_site_service: siteServices.has(id),
          round_trip_ms: null,
        },
        ...describeService(verdict, {
          ...{ nameOf: (peer) => reader.nameOf(peer) ?? peer, details, awaited: undefined, inferred: fate },
          ...{ carried: 'carried and encrypted', otherwise: 'state unknown: no record of its entry' },
        }),
      };
    });
  return {
    sites,
    ...(sites && { ways: pairWays(then.sites(), new Map([[self, ways]])) }),
    members,
    services,
    story,
    ...problemsIn(story, sites, []),
    repairs: [],
    repair_count: 0,
    peers: [],
  };
}

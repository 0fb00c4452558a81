import type { FastifyRequest } from 'fastify';
import type { Static } from 'typebox';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { networksEverNamed } from '../../../projections/history/named-networks.ts';
import { formerNetworks } from '../../../projections/sites/blocked.ts';
import { connectionsIn } from '../../../projections/sites/stored-connections.ts';
import { isToInternet } from '../../../projections/sites/table.ts';
import { pairWays } from '../../../projections/verdict/site-ways.ts';
import type { InvitationView, SiteView, Views } from '../../../projections/views.ts';
import { requireRulesSurvive } from '../../commands/access/real-addresses.ts';
import type { DecisionContext } from '../../commands/decision.ts';
import { requireFull } from '../../commands/gate.ts';
import { revokeInvitations } from '../../commands/invitation-state.ts';
import { releaseEvents } from '../../commands/sites/blocked.ts';
import { changingSites } from '../../commands/sites/connections.ts';
import { unusedGrant } from '../../commands/sites/grant.ts';
import { joinSite } from '../../commands/sites/join.ts';
import { namedLayoutEvents, setLayout } from '../../commands/sites/layout.ts';
import { invalid, requireSite } from '../../commands/sites/lookup.ts';
import { renameParts } from '../../commands/sites/rename.ts';
import { setLink } from '../../commands/sites/second-paths.ts';
import { decideSharedAddress } from '../../commands/sites/shared-address.ts';
import { createSite, deleteSite, namedSiteEvents, updateSite } from '../../commands/sites/sites.ts';
import { type Transaction, transactionOn } from '../../commands/staged-views.ts';
import type { Work } from '../../scheduling/slices.ts';
import { inSlices } from '../../scheduling/slices.ts';
import { configuredSites, shownLayout } from '../configured-sites.ts';
import { type ApiContext, type App, commandOf, emptyBody } from '../context.ts';
import { hubRoutesFor } from '../hub-routes.ts';
import { gatewaysOf } from '../resources.ts';
import {
  ConnectSitesBody,
  JoinSiteBody,
  LinkSitesBody,
  ReleaseNetworksBody,
  SharedAddressBody,
  type Site,
  SiteBody,
  SiteParams,
  UpdateSiteBody,
} from '../schemas/sites.ts';
import { blockedGateways, type WhyClosed } from '../state/blocked-gateways.ts';
import { waysOf } from '../state/ways.ts';
import { servicesNow } from '../verdicts.ts';
import { LAST_COPY_MS, removal, removePeer } from './peers.ts';

/** @param whyClosed by default no gateway's report is read */
export function sitePresenter(
  context: ApiContext,
  whyClosed?: WhyClosed,
): (site: SiteView) => Static<typeof Site> {
  const { views, identity } = context;
  const [configured, nowOf] = [configuredSites(views), servicesNow(context)];
  const ownLinks = Map.groupBy(
    connectionsIn(views).filter((one) => one.entry === identity.peerId && !isToInternet(one)),
    ({ to }) => to,
  );
  return (view) => {
    const [site, gateways] = [configured(view), gatewaysOf(context, view)];
    const inUse =
      gateways.find(({ is_active }) => is_active) ?? gateways.find(({ is_reachable }) => is_reachable);
    const isCut = () =>
      (inUse && whyClosed?.(inUse.id, 'inward')) ||
      !gateways.some(({ is_reachable }) => is_reachable) ||
      ownLinks.get(view.id)?.some(({ service }) => nowOf(service).paths?.tcp.fault);
    return { ...site, gateways, state: site.state === 'connected' && isCut() ? 'unreachable' : site.state };
  };
}

export function siteEndpoints(app: App, context: ApiContext): void {
  const { views, executor, identity } = context;
  const shown = (id: string) => sitePresenter(context)(requireSite(views, id));

  const reportsOf = (sites: readonly SiteView[]) =>
    blockedGateways(
      context,
      sites.flatMap(({ gateways }) => gateways),
    );

  function listed(whyClosed?: WhyClosed) {
    const { all, blocked, nameOf } = views.sites();
    const counts = new Map(context.guardFacts().blocked?.map(({ cidr, packets }) => [cidr, packets]));
    return {
      layout: shownLayout(views),
      sites: all.map(sitePresenter(context, whyClosed)),
      blocked_networks: formerNetworks(views.sites()).map((one) => ({
        ...one,
        site: nameOf(one.site_id) ?? one.site_id,
        packets: counts.get(one.cidr) ?? null,
      })),
      remembered_networks: [...counts].flatMap(([cidr, packets]) =>
        blocked.some((one) => one.cidr === cidr) ? [] : { cidr, packets },
      ),
    };
  }

  /** A limited member can send only `joinSite`, which judges its rights itself. */
  async function change<Result>(
    request: FastifyRequest,
    decide: (transaction: Transaction, at: DecisionContext) => Work<Result>,
    {
      namedIn,
    }: {
      readonly namedIn?: (after: Views, result: Result) => readonly AnyNewEvent[];
    } = {},
  ) {
    const outcome = await executor.executeInSlices(commandOf(request), function* (now, at) {
      requireFull(now, at, 'may not change sites');
      const transaction = transactionOn(now);
      const result = yield* changingSites(transaction, at, (inner) => decide(inner, at));
      const named = namedIn?.(transaction.views, result) ?? [];
      return { events: transaction.events, named, result, isAuthorized: true };
    });
    // The caller reads the status next, to learn whether this host's firewall is in the way.
    await context.internetExit?.look();
    return outcome;
  }

  app.get('/v1/sites', async () => listed(await reportsOf(views.sites().all)));

  app.post('/v1/sites', { schema: { body: SiteBody } }, async (request, reply) => {
    const { events } = await change(request, (transaction, at) => createSite(transaction, request.body, at));
    return reply.code(201).send(shown(events.find(({ type }) => type === 'site.created')?.entity ?? ''));
  });

  app.post(
    '/v1/sites/connect',
    { schema: { body: ConnectSitesBody }, preValidation: emptyBody },
    async (request) => {
      await change(request, (transaction, at) => setLayout(transaction, request.body, at), {
        namedIn: (after) => namedLayoutEvents(after, request.body),
      });
      return listed();
    },
  );

  for (const verb of ['link', 'unlink'])
    app.post(`/v1/sites/${verb}`, { schema: { body: LinkSitesBody } }, async (request) => {
      await change(
        request,
        (transaction, at) => setLink(transaction, request.body.sites, verb === 'link', at),
        {
          namedIn: (_, event) => [event],
        },
      );
      return listed();
    });

  app.post('/v1/sites/release', { schema: { body: ReleaseNetworksBody } }, async (request) => {
    const named = await inSlices(networksEverNamed(context.log));
    const wasProtected = (cidr: string) =>
      named.has(cidr) || (context.guardFacts().blocked ?? []).some((one) => one.cidr === cidr);
    await change(request, ({ views: now, add }, at) =>
      add(releaseEvents(now, request.body.networks, at, wasProtected)),
    );
    return listed();
  });

  app.post(
    '/v1/sites/join',
    { schema: { body: JoinSiteBody }, preValidation: emptyBody },
    async (request) => {
      const peer = request.caller.site?.id ?? identity.peerId;
      const invitation = request.caller.site && unusedGrant(views, peer, context.clock.now());
      const routes = invitation ? await hubRoutesFor(context, invitation, request.caller.address) : [];
      await change(request, (transaction, at) => joinSite(transaction, peer, request.body, at, routes));
      return shown(views.peers.get(peer)?.site_id ?? '');
    },
  );

  app.post('/v1/sites/shared-address', { schema: { body: SharedAddressBody } }, (request, reply) => {
    const peer = request.caller.site?.id ?? identity.peerId;
    executor.execute(commandOf(request), (now) => decideSharedAddress(now, peer, request.body.held));
    return reply.code(204).send();
  });

  app.get('/v1/sites/:id', { schema: { params: SiteParams } }, async ({ params }) => {
    const site = requireSite(views, params.id);
    const [whyClosed, reported] = await Promise.all([reportsOf([site]), waysOf(context, site.gateways)]);
    const ways = pairWays(views.sites(), reported).filter(({ site_ids }) => site_ids.includes(site.id));
    return { ...sitePresenter(context, whyClosed)(site), ...(ways.length > 0 && { ways }) };
  });

  app.put('/v1/sites/:id', { schema: { params: SiteParams, body: UpdateSiteBody } }, async (request) => {
    function* decide(transaction: Transaction, at: DecisionContext) {
      const id = yield* updateSite(transaction, request.params.id, request.body, at);
      requireRulesSurvive(transaction.base.sites(), transaction.views);
      if (request.body.rename_parts) yield* renameParts(transaction, id, at);
      return id;
    }
    await change(request, decide, {
      namedIn: (after, id) => namedSiteEvents(after, id, request.body),
    });
    return shown(request.params.id);
  });

  app.post('/v1/sites/:id/close', { schema: { params: SiteParams } }, async (request) => {
    const { id } = request.params;
    await Promise.all(
      (views.sites().get(id)?.gateways ?? []).map((peer) => context.peerSide.copy(peer, LAST_COPY_MS)),
    );
    const { events, result } = await change(request, function* (transaction, at) {
      const { name, gateways } = requireSite(transaction.views, id);
      if (gateways.includes(at.localPeer))
        throw invalid(
          '',
          `cannot close site ${name}: this host is its gateway. Run the command on another full member.`,
        );
      yield* deleteSite(transaction, id, at);
      // A replacement would otherwise still join, as a member without a site.
      const isForSite = ({ site_id, replaces }: InvitationView) =>
        site_id === id || gateways.some((peer) => peer === replaces);
      yield* transaction.add(revokeInvitations(transaction.views, at.now, isForSite));
      return gateways.map((peer) => removePeer(context, transaction, peer, at)).find(({ kept }) => kept);
    });
    const removed_peers = events.flatMap(({ type, entity }) => (type === 'peer.removed' ? entity : []));
    return { ...removal(id, events, result), removed_peers };
  });

  app.delete('/v1/sites/:id', { schema: { params: SiteParams } }, async (request, reply) => {
    await change(request, (transaction, at) => deleteSite(transaction, request.params.id, at));
    return reply.code(204).send();
  });
}

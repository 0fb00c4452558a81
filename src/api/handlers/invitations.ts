import { Type } from 'typebox';
import { namesIn } from '../../../projections/names.ts';
import { spelledNetworks } from '../../../projections/sites/mappings.ts';
import type { InvitationView } from '../../../projections/views.ts';
import { requireFull, requireLicense } from '../../commands/gate.ts';
import { countAdmitted, invitationState } from '../../commands/invitation-state.ts';
import {
  decideAdmission,
  decideCreateInvitation,
  decideRevokeInvitation,
  requireInvitation,
  requireValidInvitation,
  SHARED_REFUSAL,
} from '../../commands/invitations.ts';
import { requirePeer } from '../../commands/peers.ts';
import { decideAdmitHost, decideShareInvitation } from '../../commands/shared-invitations.ts';
import { takenNetworks } from '../../commands/sites/grant.ts';
import { invalid } from '../../commands/sites/lookup.ts';
import { isUnclaimed } from '../../commands/unclaimed.ts';
import { createInvitationSecret } from '../../identity/invitation.ts';
import { hashSecret } from '../../identity/secrets.ts';
import { createWelcomeDesk, type SiteOffer } from '../../identity/welcome.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { MAX_DAYS, SHARED_POINTER } from '../../vocabulary/invitations.ts';
import { isoTime, timeText } from '../../vocabulary/time/hlc.ts';
import { type ApiContext, type App, commandOf, emptyBody } from '../context.ts';
import { PagingQuery, pageOf } from '../http/paging.ts';
import { hubRoutesFor } from '../hub-routes.ts';
import {
  Admission,
  AdmitHostBody,
  CreateInvitationBody,
  InvitationParams,
  WaitingHostParams,
  WelcomeBody,
} from '../schemas/invitations.ts';
import { requireReplaceScope } from './peers.ts';

const DEFAULT_TTL_SECONDS = 86_400;
/** A key, a sealed secret and the report of a waiting host; the sender has proved nothing yet. */
const WELCOME_BODY_BYTES = 1_280;
/** Bounds the welcome. The member checks the networks again when the host names them. */
const MAX_TAKEN = 5_000;
const ListQuery = Type.Object({ ...PagingQuery }, { additionalProperties: false });

export function invitationEndpoints(app: App, context: ApiContext): void {
  const { views, executor, identity, random, clock, logger, trustRoots, networks, replacement } = context;
  const resource = (invitation: InvitationView) => ({
    id: invitation.id,
    state: invitationState(views, invitation, clock.now()),
    issued_by: invitation.issuer,
    client_id: invitation.credential,
    client_name: (invitation.credential && namesIn(views)(invitation.credential)) ?? null,
    role: invitation.reach === undefined ? 'full' : 'limited',
    reach: invitation.reach ?? null,
    ...(invitation.client_networks && { client_networks: invitation.client_networks }),
    ...(invitation.site_id !== undefined && { site: views.sites().nameOf(invitation.site_id ?? '') ?? true }),
    replaces: invitation.replaces ?? null,
    ...(invitation.standby_hub && { standby_hub: true }),
    ...(invitation.uses && {
      uses: invitation.uses,
      admitted: countAdmitted(views, invitation.id, clock.now()),
    }),
    ...(invitation.shared_id && { shared_id: invitation.shared_id }),
    used_by: invitation.used_by ?? null,
    created_at: timeText(invitation.created_hlc),
    expires_at: isoTime(invitation.expires_at_ms),
  });

  const admission = () => ({ invitation_required: !isUnclaimed(views, identity.peerId, clock.now()) });

  app.get('/v1/cluster/admission', admission);

  app.put('/v1/cluster/admission', { schema: { body: Admission } }, (request) => {
    executor.execute(commandOf(request), (now, at) =>
      decideAdmission(now, request.body.invitation_required, at),
    );
    return admission();
  });

  app.get('/v1/invitations', { schema: { querystring: ListQuery } }, (request) => {
    const { items, next_cursor } = pageOf(views.admission().invitations, request.query, (one) => ({
      hlc: one.created_hlc,
      id: one.id,
    }));
    return { invitations: items.map(resource), next_cursor };
  });

  app.post(
    '/v1/invitations',
    { preValidation: emptyBody, schema: { body: CreateInvitationBody } },
    (request, reply) => {
      if (request.body.replaces !== undefined) requireReplaceScope(request.caller);
      const secret = createInvitationSecret(identity.publicKey, random);
      const { uses, ttl_seconds = DEFAULT_TTL_SECONDS, ...terms } = request.body;
      if (uses === undefined && ttl_seconds > MAX_DAYS.single * 86_400)
        throw invalid(
          '/ttl_seconds',
          `an invitation for one host lasts at most ${MAX_DAYS.single} days. Choose a shorter time, or share it with --uses.`,
        );
      if (uses !== undefined && Object.keys(terms).length > 0)
        throw invalid(
          '/uses',
          "a shared invitation has no site, role or networks, because 'arctic peers admit' chooses the site of each host. Omit the other options.",
        );
      const common = { secretHash: hashSecret(secret), lifetimeMs: ttl_seconds * 1_000 };
      const { result } = executor.execute(commandOf(request), (now, at) =>
        uses === undefined
          ? decideCreateInvitation(now, { ...terms, ...common }, at)
          : decideShareInvitation(now, { uses, ...common }, at),
      );
      if (result === undefined)
        throw new ArcticError(
          'ALREADY_EXISTS',
          'the token is shown only once, and was already returned to an earlier request with this Idempotency-Key. To get a new token, send a new Idempotency-Key.',
        );
      const token = `${secret}@${replacement?.()?.address ?? requirePeer(views, identity.peerId).address}`;
      return reply.code(201).send({ ...resource(requireInvitation(views, result)), token });
    },
  );

  app.delete('/v1/invitations/:id', { schema: { params: InvitationParams } }, (request) => {
    const { id } = request.params;
    executor.execute(commandOf(request, id), (now, at) => decideRevokeInvitation(now, id, at));
    return resource(requireInvitation(views, id));
  });

  app.get('/v1/waiting-hosts', () => ({ hosts: context.waitingHosts.list() }));

  app.post(
    '/v1/waiting-hosts/:id/admit',
    { schema: { params: WaitingHostParams, body: AdmitHostBody } },
    (request, reply) => {
      if (request.body.replaces !== undefined) requireReplaceScope(request.caller);
      const { events } = executor.execute(commandOf(request), (now, at) => {
        requireFull(now, at, 'may not admit hosts');
        return decideAdmitHost(now, context.waitingHosts.require(request.params.id), request.body, at);
      });
      const created = events.find(({ type }) => type === 'invitation.created');
      return reply.code(201).send(resource(requireInvitation(views, created?.entity ?? '')));
    },
  );

  function siteOffer(
    { site_id, standby_hub }: InvitationView,
    routes: readonly string[],
  ): SiteOffer | undefined {
    const { layout, get } = views.sites();
    const [hub, site] = [get(layout?.hub_id), get(site_id ?? undefined)];
    if (site_id === undefined || layout === undefined || hub === undefined || (site_id && !site))
      return undefined;
    return {
      hub: hub.name,
      standby_hub,
      hub_networks: hub.networks,
      branches_reach: layout.branches_reach,
      taken: takenNetworks(views, { localPeer: identity.peerId, networks: networks() }, routes).slice(
        0,
        MAX_TAKEN,
      ),
      site: site && {
        name: site.name,
        networks: spelledNetworks(site),
        shared_address: site.shared_address,
        gateways: site.gateways.length,
      },
    };
  }

  const desk = createWelcomeDesk(identity, random);

  app.get('/v1/welcome', () => desk.key);

  app.post(
    '/v1/welcome',
    { bodyLimit: WELCOME_BODY_BYTES, schema: { body: WelcomeBody } },
    async (request) => {
      const guest = desk.open(request.body);
      if (guest === undefined)
        throw new ArcticError(
          'INVALID_REQUEST',
          'this agent cannot decrypt the request, probably because the agent has restarted and has a new key. Try again.',
        );
      const { address } = request.caller;
      if (guest.host !== undefined)
        return {
          sealed: guest.seal(context.waitingHosts.enter(hashSecret(guest.secret), guest.host, address)),
        };
      const localPeer = identity.peerId;
      const invitation = requireValidInvitation(views, hashSecret(guest.secret), {
        localPeer,
        now: clock.now(),
      });
      const { id, reach = null, replaces, client_networks = [], uses, shared_id, site_id } = invitation;
      if (uses !== undefined) throw invalid(SHARED_POINTER, `${SHARED_REFUSAL}.`);
      const sealed = guest.seal({
        license: requireLicense(views),
        roots: trustRoots().map(({ publicKey }) => Buffer.from(publicKey).toString('base64')),
        name: requirePeer(views, localPeer).name,
        seen: address,
        reach,
        client_networks,
        sites: siteOffer(invitation, await hubRoutesFor(context, invitation, address)),
        ...(replaces && { replaces: requirePeer(views, replaces).name }),
        ...(shared_id && site_id && { host_name: views.sites().nameOf(site_id) }),
      });
      logger.info({ invitation: id, address }, 'gave the license to an invited host');
      return { sealed };
    },
  );
}

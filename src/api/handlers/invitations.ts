import { Type } from 'typebox';
import { namesIn } from '../../../projections/names.ts';
import { spelledNetworks } from '../../../projections/sites/mappings.ts';
import type { InvitationView } from '../../../projections/views.ts';
import { requireLicense } from '../../commands/gate.ts';
import { invitationState } from '../../commands/invitation-state.ts';
import {
  decideAdmission,
  decideCreateInvitation,
  decideRevokeInvitation,
  requireInvitation,
  requireValidInvitation,
} from '../../commands/invitations.ts';
import { requirePeer } from '../../commands/peers.ts';
import { takenNetworks } from '../../commands/sites/grant.ts';
import { isUnclaimed } from '../../commands/unclaimed.ts';
import { createInvitationSecret } from '../../identity/invitation.ts';
import { hashSecret } from '../../identity/secrets.ts';
import { createWelcomeDesk, type SiteOffer } from '../../identity/welcome.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { isoTime, timeText } from '../../vocabulary/time/hlc.ts';
import { type ApiContext, type App, commandOf, emptyBody } from '../context.ts';
import { PagingQuery, pageOf } from '../http/paging.ts';
import { hubRoutesFor } from '../hub-routes.ts';
import { Admission, CreateInvitationBody, InvitationParams, WelcomeBody } from '../schemas/invitations.ts';
import { requireReplaceScope } from './peers.ts';

const DEFAULT_TTL_SECONDS = 86_400;
/** A key and a sealed secret; the sender has proved nothing yet. */
const WELCOME_BODY_BYTES = 1_024;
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
      const lifetimeMs = (request.body.ttl_seconds ?? DEFAULT_TTL_SECONDS) * 1_000;
      const { result } = executor.execute(commandOf(request), (now, at) =>
        decideCreateInvitation(now, { ...request.body, secretHash: hashSecret(secret), lifetimeMs }, at),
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

  function siteOffer({ site_id }: InvitationView, routes: readonly string[]): SiteOffer | undefined {
    const { layout, get } = views.sites();
    const [hub, site] = [get(layout?.hub_id), get(site_id ?? undefined)];
    if (site_id === undefined || layout === undefined || hub === undefined || (site_id && !site))
      return undefined;
    return {
      hub: hub.name,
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
      const localPeer = identity.peerId;
      const invitation = requireValidInvitation(views, hashSecret(guest.secret), {
        localPeer,
        now: clock.now(),
      });
      const { id, reach = null, replaces, client_networks = [] } = invitation;
      const { address } = request.caller;
      const sealed = guest.seal({
        license: requireLicense(views),
        roots: trustRoots().map(({ publicKey }) => Buffer.from(publicKey).toString('base64')),
        name: requirePeer(views, localPeer).name,
        seen: address,
        reach,
        client_networks,
        sites: siteOffer(invitation, await hubRoutesFor(context, invitation, address)),
        ...(replaces && { replaces: requirePeer(views, replaces).name }),
      });
      logger.info({ invitation: id, address }, 'gave the license to an invited host');
      return { sealed };
    },
  );
}

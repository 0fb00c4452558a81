/**
 * A shared invitation is in the image of many hosts, so it grants only a place on the list of waiting hosts. Each host makes a secret
 * of its own. To admit the host, an operator creates an ordinary invitation for the hash of that secret.
 */
import type { EventData } from '../../events/catalogue.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { SiteView, Views } from '../../projections/views.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { shellWord } from '../vocabulary/text/shell-word.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { isOpen } from './invitation-state.ts';
import { decideCreateInvitation } from './invitations.ts';
import { isMember, requirePeer } from './peers.ts';
import { unusedGrant } from './sites/grant.ts';
import { invalid, requireSite } from './sites/lookup.ts';

/** The host asks every few seconds, but its line may fail just after the admission. */
const ADMISSION_MS = 86_400_000;

export type WaitingHost = Omit<EventData['invitation.host_admitted'], 'site_id'> & {
  readonly secret_hash: string;
};

export function decideShareInvitation(
  views: Views,
  command: { readonly uses: number; readonly secretHash: string; readonly lifetimeMs: number },
  context: DecisionContext,
): Decision<string> {
  const { uses, secretHash, lifetimeMs } = command;
  const terms = { secretHash, lifetimeMs, role: 'limited', site: false } as const;
  const { events, result: entity } = decideCreateInvitation(views, terms, context);
  if (views.sites().layout === undefined)
    throw invalid(
      '/uses',
      "cannot share an invitation: its hosts become gateways, and the sites of this cluster are not connected. First run 'arctic sites connect'.",
    );
  return { events: [...events, { type: 'invitation.shared', entity, data: { uses } }], result: entity };
}

/** Nobody is at the host to give a shared address. */
function requireVacancy(views: Views, { name, gateways, shared_address }: SiteView): void {
  const [first, second] = gateways.map((id) => requirePeer(views, id).name);
  if (first === undefined || (second === undefined && shared_address !== null)) return;
  throw invalid(
    '/site',
    second === undefined
      ? `site ${name} already has the gateway ${first}. To replace it, add --replace ${shellWord(first)}. For a second gateway, first run 'arctic sites update ${shellWord(name)} --shared-address IP'.`
      : `site ${name} already has two gateways. To replace one, add --replace ${shellWord(first)} or --replace ${shellWord(second)}.`,
  );
}

/** A join takes up to a minute. An operator who repeats the command for the next host may have forgotten to change the site. */
function requireNoArrival(views: Views, site: SiteView, now: number): void {
  for (const one of views.admission().invitations) {
    const isForSite = one.site_id === site.id || (one.replaces && site.gateways.includes(one.replaces));
    if (one.shared_id === undefined || !isForSite) continue;
    const peer = one.used_by && views.peers.get(one.used_by);
    const isJoining = peer ? isMember(peer) && unusedGrant(views, peer.id, now) : isOpen(one, now);
    if (!isJoining) continue;
    const undo = peer ? `arctic peers delete ${peer.id}` : `arctic peers uninvite ${one.id}`;
    throw invalid(
      '/site',
      `site ${site.name} already has an admitted host, which has not finished its join. Nothing was changed. Check --site, or wait for that host. To take its admission back, run '${undo}'.`,
    );
  }
}

/** The result is the host's own invitation. */
export function decideAdmitHost(
  views: Views,
  { secret_hash: secretHash, ...host }: WaitingHost,
  command: { readonly site: string; readonly replaces?: string | undefined },
  context: DecisionContext,
): Decision<string> {
  const site = requireSite(views, command.site);
  const { replaces } = command;
  requireNoArrival(views, site, context.now);
  if (replaces === undefined) requireVacancy(views, site);
  else if (!site.gateways.includes(replaces as PeerId))
    throw invalid(
      '/replaces',
      `${requirePeer(views, replaces as PeerId).name} is no gateway of site ${site.name}. Check 'arctic sites list'.`,
    );
  const terms = { secretHash, lifetimeMs: ADMISSION_MS, ...(replaces ? { replaces } : { site: site.id }) };
  const { events, result: entity } = decideCreateInvitation(views, terms, context);
  const admitted: AnyNewEvent = {
    type: 'invitation.host_admitted',
    entity,
    data: { ...host, site_id: site.id },
  };
  return { events: [admitted, ...events], result: entity };
}

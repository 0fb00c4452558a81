/** Limits a member, sets its reach, and makes it full again. */

import { MOST_UNDONE } from '../../events/catalogue/role.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { LIMITED_EVENTS, type Role } from '../../events/roles/standing.ts';
import { fullMembers, unreviewedRefusals } from '../../projections/roles.ts';
import { isHub } from '../../projections/sites/layout.ts';
import type { PeerView, Views } from '../../projections/views.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { networkCidr } from './cidr.ts';
import type { DecisionContext } from './decision.ts';
import { sameValue } from './same-value.ts';

export interface RoleCommand {
  readonly role?: Role | undefined;
  /** Null leaves it as it is, so that an answer of the API can be sent back. */
  readonly reach?: readonly string[] | null | undefined;
}

const invalid = (pointer: string, message: string) =>
  new ArcticError('INVALID_REQUEST', message, [{ pointer, message }]);

/** In canonical form, sorted. */
export function requireReach({ role, reach }: RoleCommand): readonly string[] | undefined {
  if (reach == null) return undefined;
  if (role !== 'limited')
    throw invalid(
      '/reach',
      "the 'reach' setting (the networks that a member may route to) applies only to a limited member. Set the role to 'limited', or omit 'reach'.",
    );
  return [...new Set(reach.map((cidr, at) => networkCidr(cidr, `/reach/${at}`)))].sort();
}

/** The peer's events that this host holds keep their meaning. */
export function roleEvents(
  views: Views,
  peer: PeerView,
  command: RoleCommand,
  context: DecisionContext,
): readonly AnyNewEvent[] {
  const terms = views.roles().terms.get(peer.id);
  const role = command.role ?? peer.role ?? 'full';
  const reach = requireReach({ ...command, role }) ?? terms?.reach ?? [];
  const last_seq = views.roles().lastSeqOf(peer.id);
  if (role === 'full') {
    if (terms === undefined) return [];
    return [
      {
        type: 'peer.raised',
        entity: peer.id,
        data: { last_seq, undoes: terms.limits.slice(0, MOST_UNDONE) },
      },
    ];
  }
  const limit: AnyNewEvent = { type: 'peer.limited', entity: peer.id, data: { last_seq, reach: [...reach] } };
  if (terms !== undefined) {
    // Stating the limit again renews the share of the log, and ends the condition about refused events.
    const isDue =
      terms.lastSeq - last_seq < LIMITED_EVENTS / 2 || unreviewedRefusals(views, peer.id) !== undefined;
    const renews = command.role !== undefined && isDue;
    return renews || !sameValue(reach, terms.reach) ? [limit] : [];
  }
  if (peer.id === context.localPeer)
    throw invalid(
      '/role',
      fullMembers(views).length > 1
        ? `cannot make ${peer.name} a limited member: an agent cannot give itself that role. Run the command on another full member.`
        : `cannot make ${peer.name} a limited member: it is the last full member. Give another member the full role first.`,
    );
  if (isHub(views.sites().layout, peer.site_id))
    throw invalid(
      '/role',
      `cannot make ${peer.name} a limited member: it is a gateway of the hub, which passes on the addresses of all sites. First choose another hub with 'arctic sites connect --${peer.site_id === views.sites().layout?.hub_id ? '' : 'standby-'}hub SITE'.`,
    );
  refuseLockOut(views, peer, context);
  return [limit];
}

/** States a limit again. A raise must name every limit in force, so their number stays far below what it can name. */
export function namedLimit(
  views: Views,
  { id }: PeerView,
  { role, reach }: RoleCommand,
): readonly AnyNewEvent[] {
  const terms = views.roles().terms.get(id);
  if (terms === undefined || role === 'full' || (role ?? reach) == null) return [];
  const data = { last_seq: views.roles().lastSeqOf(id), reach: [...terms.reach] };
  return terms.limits.length < MOST_UNDONE / 10 ? [{ type: 'peer.limited', entity: id, data }] : [];
}

function refuseLockOut(views: Views, { id, name }: PeerView, { actor }: DecisionContext): void {
  const own = views.credentials.list().find(({ client_id }) => client_id === actor.id);
  if (own?.made_by !== id) return;
  throw invalid(
    '/role',
    `cannot make ${name} a limited member: your credential was created on ${name} and would stop working on all other members. ` +
      "Run 'arctic credentials create --update-config' on another full member, and use that credential.",
  );
}

/** Limited members could change nothing without a full one. */
export function refuseLastFull(views: Views, peer: PeerId): void {
  const [only, another] = fullMembers(views);
  const limited = views.peers
    .list()
    .find(({ membership, role }) => membership === 'member' && role === 'limited');
  if (only?.id !== peer || another !== undefined || limited === undefined) return;
  throw new ArcticError(
    'INVALID_REQUEST',
    `${only.name} cannot leave: it is the last full member. Give another member the full role first: arctic peers update ${limited.id} --role full`,
  );
}

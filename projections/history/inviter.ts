/** A branch writes its changes with a credential that it has made for itself. The person who let it join has granted that right. */
import type { AnyEvent, StoredEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';

export interface Invitation {
  readonly peer: string;
  /** The invitation, or the admission of a host that an operator has added without one. */
  readonly event: AnyEvent;
}

const JOINS = ['peer.registered', 'peer.admitted'];

/** The result gives the invitation behind an event: of the host that it joins, or of the limited member that has asked for it. */
export function createInviters(log: Pick<LogReader, 'read'>): (event: StoredEvent) => Invitation | undefined {
  const first = (entity: string, ...types: string[]) => log.read({ entity, types, limit: 1 })[0];
  let uses: readonly AnyEvent[] | undefined;

  function invitationOf(peer: string, { hlc }: StoredEvent): AnyEvent | undefined {
    const admissions = log.read({ entity: peer, types: ['peer.admitted'] });
    const admission = admissions.findLast((one) => one.hlc <= hlc) ?? admissions[0];
    uses ??= log.read({ types: ['invitation.used'] });
    const use = uses.find(({ correlation_id }) => correlation_id === admission?.correlation_id);
    if (use !== undefined) return first(use.entity, 'invitation.created');
    return admission?.actor.id?.startsWith('cli_') ? admission : undefined;
  }

  function peerBehind({ type, entity, actor, correlation_id }: StoredEvent): string | undefined {
    if (JOINS.includes(type)) return entity;
    const { id } = actor;
    const peer = id?.startsWith('cli_') ? first(id, 'credential.created', 'credential.issued')?.origin : id;
    if (peer == null) return undefined;
    // A full member decides for itself, once its site has joined.
    const isBranch =
      first(peer, 'peer.limited') !== undefined ||
      first(peer, 'peer.site_set')?.correlation_id === correlation_id;
    return isBranch ? peer : undefined;
  }

  return (cause) => {
    const peer = peerBehind(cause);
    const event = peer === undefined ? undefined : invitationOf(peer, cause);
    return peer === undefined || event === undefined || event.id === cause.id ? undefined : { peer, event };
  };
}

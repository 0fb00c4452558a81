import type { AnyEvent } from '../../events/envelope.ts';
import type { ClientId, EventId, PeerId } from '../../src/vocabulary/brand.ts';
import type { AdmissionView, InvitationView } from '../views.ts';

type Created = Omit<InvitationView, 'used_by' | 'revoked'>;
type Terms = Pick<
  InvitationView,
  'reach' | 'replaces' | 'client_networks' | 'covers' | 'site_id' | 'standby_hub' | 'uses' | 'shared_id'
>;
type Dump = [EventId[], string[], Created[], [string, PeerId][], string[], [string, Terms][]];

/** The data of these events are terms of an invitation. */
const SETS_TERMS = [
  'invitation.limited',
  'invitation.client_networks_set',
  'invitation.overlaps_confirmed',
  'invitation.site_allowed',
  'invitation.shared',
];

/** Whether the cluster requires invitations, and the invitations. All sets only grow, so the order of events does not matter. */
export class Admission {
  #closures = new Set<EventId>();
  #undone = new Set<string>();
  #created: Created[] = [];
  #usedBy = new Map<string, PeerId>();
  #revoked = new Set<string>();
  #terms = new Map<string, Terms>();

  view(): AdmissionView {
    return {
      closures: [...this.#closures].filter((id) => !this.#undone.has(id)).sort(),
      invitations: this.#created
        .toSorted((a, b) => (a.created_hlc + a.id < b.created_hlc + b.id ? -1 : 1))
        .map((one) => ({
          ...one,
          ...this.#terms.get(one.id),
          used_by: this.#usedBy.get(one.id),
          revoked: this.#revoked.has(one.id),
        })),
    };
  }

  apply(event: AnyEvent): void {
    const id = event.entity;
    if (event.type === 'admission.closed') this.#closures.add(event.id);
    else if (event.type === 'admission.opened')
      for (const closure of event.data.undoes) this.#undone.add(closure);
    else if (event.type === 'invitation.created')
      this.#created.push({
        id,
        issuer: event.origin,
        credential: event.actor.kind === 'client' ? (event.actor.id as ClientId) : null,
        created_hlc: event.hlc,
        ...event.data,
      });
    else if (SETS_TERMS.includes(event.type))
      this.#terms.set(id, { ...this.#terms.get(id), ...(event.data as Terms) });
    else if (event.type === 'invitation.replaces')
      this.#terms.set(id, { ...this.#terms.get(id), replaces: event.data.peer_id as PeerId });
    else if (event.type === 'invitation.host_admitted')
      this.#terms.set(id, { ...this.#terms.get(id), shared_id: event.data.shared_id });
    else if (event.type === 'invitation.standby_hub_allowed')
      this.#terms.set(id, { ...this.#terms.get(id), standby_hub: true });
    else if (event.type === 'invitation.used') this.#usedBy.set(id, event.data.peer_id as PeerId);
    else if (event.type === 'invitation.revoked') this.#revoked.add(id);
  }

  dump(): Dump {
    return [
      [...this.#closures],
      [...this.#undone],
      [...this.#created],
      [...this.#usedBy],
      [...this.#revoked],
      [...this.#terms],
    ];
  }

  load(from: unknown): void {
    const [closures, undone, created, usedBy, revoked, terms] = from as Dump;
    this.#closures = new Set(closures);
    this.#undone = new Set(undone);
    this.#created = created;
    this.#usedBy = new Map(usedBy);
    this.#revoked = new Set(revoked);
    this.#terms = new Map(terms);
  }
}

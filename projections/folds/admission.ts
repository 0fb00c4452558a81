import type { ClientId, EventId, PeerId } from '../../events/brand.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import type { AdmissionView, InvitationView } from '../views.ts';

type Created = Omit<InvitationView, 'used_by' | 'revoked'>;
type Dump = [
  EventId[],
  string[],
  Created[],
  [string, PeerId][],
  string[],
  [string, string[]][],
  [string, PeerId][],
  [string, string[]][],
];

/** Whether the cluster requires invitations, and the invitations. All sets only grow, so the order of events does not matter. */
export class Admission {
  #closures = new Set<EventId>();
  #undone = new Set<string>();
  #created: Created[] = [];
  #usedBy = new Map<string, PeerId>();
  #revoked = new Set<string>();
  #reach = new Map<string, string[]>();
  #replaces = new Map<string, PeerId>();
  #clientNetworks = new Map<string, string[]>();

  view(): AdmissionView {
    return {
      closures: [...this.#closures].filter((id) => !this.#undone.has(id)).sort(),
      invitations: this.#created
        .toSorted((a, b) => (a.created_hlc + a.id < b.created_hlc + b.id ? -1 : 1))
        .map((one) => ({
          ...one,
          ...(this.#reach.has(one.id) && { reach: this.#reach.get(one.id) ?? [] }),
          ...(this.#replaces.has(one.id) && { replaces: this.#replaces.get(one.id) as PeerId }),
          ...(this.#clientNetworks.has(one.id) && {
            client_networks: this.#clientNetworks.get(one.id) ?? [],
          }),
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
    else if (event.type === 'invitation.limited') this.#reach.set(id, event.data.reach);
    else if (event.type === 'invitation.replaces') this.#replaces.set(id, event.data.peer_id as PeerId);
    else if (event.type === 'invitation.client_networks_set')
      this.#clientNetworks.set(id, event.data.client_networks);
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
      [...this.#reach],
      [...this.#replaces],
      [...this.#clientNetworks],
    ];
  }

  load(from: unknown): void {
    const [closures, undone, created, usedBy, revoked, reach, replaces, clientNetworks] = from as Dump;
    this.#closures = new Set(closures);
    this.#undone = new Set(undone);
    this.#created = created;
    this.#usedBy = new Map(usedBy);
    this.#revoked = new Set(revoked);
    this.#reach = new Map(reach);
    this.#replaces = new Map(replaces);
    this.#clientNetworks = new Map(clientNetworks);
  }
}

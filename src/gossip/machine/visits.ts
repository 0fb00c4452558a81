/**
 * A limited member that reaches no full member compares its log with a few other limited members. One of them may know the head
 * office's new address, or the member that has replaced it.
 */

import { isBehindNat } from '../../../projections/desired/site-networks.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { retryUnreachable, VISITS } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import { isPresent, type Link, partners, sample } from './links.ts';
import type { Membership } from './membership.ts';
import type { Pairing } from './pairing.ts';

export interface VisitsDeps {
  readonly machine: MachineDeps;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly pairing: () => Pairing;
  readonly membership: Pick<Membership, 'linkOf' | 'contact'>;
}

export function createVisits({ machine, links, pairing, membership }: VisitsDeps, heartbeat: number) {
  const { clock, identity, random, views } = machine;
  let dueAt = 0;
  /** The peers that have answered the last round. They are visited again, so that a round needs no new handshake. */
  let hosts: PeerId[] = [];

  /** A full member that has forgotten this host leaves its link pending. */
  const isCutOff = (): boolean =>
    [...links.values()].every((link) => isLimited(views, link.peer) || (link.attempted && !isPresent(link)));

  function choose(): readonly PeerId[] {
    const others = partners(machine).filter(({ id }) => !pairing().needsSession(identity.peerId, id));
    const draw = (isHidden: boolean) =>
      sample(
        others.filter((one) => isBehindNat(one) === isHidden),
        VISITS,
        () => random.fraction(),
      );
    const known = others.filter(({ id }) => hosts.includes(id));
    const chosen = new Set([...known.slice(0, VISITS - 1), ...draw(false), ...draw(true)]);
    return [...chosen].slice(0, VISITS).map(({ id }) => id);
  }

  return {
    tick(): void {
      const now = clock.monotonic();
      if (now < dueAt || !pairing().isSparse(identity.peerId) || !isCutOff()) return;
      dueAt = now + retryUnreachable(heartbeat) * (0.9 + 0.2 * random.fraction());
      const chosen = choose();
      hosts = [];
      for (const link of chosen.map(membership.linkOf))
        membership.contact(link, () => (link.heardAt ?? -Infinity) >= now && hosts.push(link.peer));
    },
  };
}

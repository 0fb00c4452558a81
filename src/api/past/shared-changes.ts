/** A copy only names the changes, so its reader takes them from the holder's log. */
import type { StoredEvent } from '../../../events/envelope.ts';
import type { LogReader } from '../../../events/log/contract.ts';
import type { Claim } from '../../../events/roles/claims.ts';
import type { Roster } from '../../../projections/verdict/roster.ts';
import type { Views } from '../../../projections/views.ts';
import type { Changes } from '../../audit/record-page.ts';
import type { PeerId } from '../../vocabulary/brand.ts';

/** The changes that one member's record depends on. */
export interface SharedChanges extends Pick<LogReader, 'check'> {
  /** In the holder's order. */
  readonly events: readonly StoredEvent[];
  readonly claims: readonly Claim[];
  /** Those that a line of a page names. None if the member has another history, as after a fork. */
  run(line: Changes): readonly StoredEvent[];
}

/** In a larger cluster a member's record is read without the sites that it never exchanged traffic with. Otherwise the cost is quadratic. */
export const FEW_MEMBERS = 32;

/** The peer, site or service that an event is about. Empty for one that concerns every member. */
function partyOf({ entity, data }: StoredEvent): string {
  const { service_id = entity } = Object(data) as { readonly service_id?: unknown };
  return /^(peer|site|svc|cli|rule|inv)_/.test(String(service_id)) ? String(service_id) : '';
}

/**
 * Without a member, the result gives all changes.
 * @param roster of all time
 */
export function sharedChanges(
  log: LogReader,
  views: Views,
  roster: Roster,
): (member: PeerId | undefined) => SharedChanges {
  const all = [...log.stored({ stream: 'config' })].flat();
  const chains = Map.groupBy(all, ({ origin }) => origin);
  const changesOf = (events: readonly StoredEvent[], claims: readonly Claim[]): SharedChanges => {
    const kept = events === all ? undefined : new Set(events);
    return {
      ...{ events, claims, check: log.check },
      run({ origin, first_seq, count, hash }) {
        const run = chains.get(origin)?.slice(first_seq - 1, first_seq - 1 + count) ?? [];
        return run[count - 1]?.hash === hash ? run.filter((one) => kept?.has(one) ?? true) : [];
      },
    };
  };
  if (roster.members.length <= FEW_MEMBERS) return () => changesOf(all, log.claims());

  const byParty = Map.groupBy(all, partyOf);
  const claimsBy = Map.groupBy(log.claims(), (claim) => ('peer' in claim ? claim.peer : claim.origin));
  const servicesAt = Map.groupBy(
    roster.services.flatMap(({ id, plans }) => {
      const ends = [...new Set(plans.flatMap(({ entry, exits }) => [entry, ...exits]))];
      return ends.map((end) => ({ end, id, ends }));
    }),
    ({ end }) => end,
  );
  const full = views.peers.list().flatMap(({ id, role }) => (role === undefined ? id : []));
  const sitesOf = (peer: string): readonly string[] =>
    byParty.get(peer)?.flatMap(({ type, data }) => (type === 'peer.site_set' ? Object(data).site_id : [])) ??
    [];
  return (member) => {
    if (member === undefined) return changesOf(all, log.claims());
    const services = servicesAt.get(member) ?? [];
    const peers = [...new Set([member, ...full, ...services.flatMap(({ ends }) => ends)])];
    const parties = new Set(['', ...peers, ...peers.flatMap(sitesOf), ...services.map(({ id }) => id)]);
    return changesOf(
      [...parties].flatMap((party) => byParty.get(party) ?? []).sort((a, b) => a.position - b.position),
      peers.flatMap((peer) => claimsBy.get(peer as PeerId) ?? []),
    );
  };
}

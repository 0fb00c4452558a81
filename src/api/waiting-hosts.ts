/**
 * The hosts that wait for admission with a shared invitation of this member. Anybody who has copied an image can add to the list, so
 * it is bounded, lives only in memory, and causes no event.
 */
import { hash } from 'node:crypto';
import { Type } from 'typebox';
import { Value } from 'typebox/value';
import { HostClaims, InvitationCreated } from '../../events/catalogue/invitation.ts';
import type { Views } from '../../projections/views.ts';
import { invitationState } from '../commands/invitation-state.ts';
import { issuedBy, requireValidInvitation } from '../commands/invitations.ts';
import type { WaitingHost } from '../commands/shared-invitations.ts';
import { networkOf } from '../identity/network.ts';
import type { Ticket } from '../identity/welcome.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { WAIT_POLL_MS } from '../vocabulary/invitations.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';

const MAX_HOSTS = 500;
/** Enough for a room in which hosts are prepared behind one NAT. */
const MAX_OF_NETWORK = 50;
/** A request on a bad line can take 20 s, and the next one follows a poll later. */
const SILENCE_MS = 6 * WAIT_POLL_MS;

const Report = Type.Object(
  { secret_hash: InvitationCreated.properties.secret_hash, ...HostClaims },
  { additionalProperties: false },
);

interface Entry {
  readonly host: WaitingHost;
  readonly since: string;
  /** On the monotonic clock. */
  readonly seenAt: number;
}

export function createWaitingHosts(
  localPeer: PeerId,
  { views, clock }: { readonly views: Views; readonly clock: Clock },
) {
  const entries = new Map<string, Entry>();
  const isSilent = ({ seenAt }: Entry): boolean => clock.monotonic() - seenAt > SILENCE_MS;

  /** Forgets the hosts that are silent, admitted, or without a valid invitation. */
  function present(): ReadonlyMap<string, Entry> {
    const all = entries.size === 0 ? [] : views.admission().invitations;
    const admitted = new Set(all.map(({ secret_hash }) => secret_hash));
    const valid = new Set(
      all.flatMap((one) => (one.uses && invitationState(views, one, clock.now()) === 'valid' ? one.id : [])),
    );
    for (const [id, entry] of entries)
      if (isSilent(entry) || admitted.has(entry.host.secret_hash) || !valid.has(entry.host.shared_id))
        entries.delete(id);
    return entries;
  }

  /** A full list refuses new hosts, so that nobody can push a host off it and take its place. */
  function requireRoom(id: string, address: string): void {
    const all = [...present().values()];
    const neighbors = all.filter(({ host }) => networkOf(host.address) === networkOf(address));
    if (!entries.has(id) && all.length < MAX_HOSTS && neighbors.length < MAX_OF_NETWORK) return;
    throw new ArcticError(
      'RATE_LIMITED',
      'too many hosts wait for admission. Try again when some are admitted.',
    );
  }

  return {
    /** @param sharedHash of the secret that the host has presented */
    enter(sharedHash: string, report: unknown, address: string): Ticket {
      if (!Value.Check(Report, report))
        throw new ArcticError(
          'INVALID_REQUEST',
          'the description of the host is malformed. Upgrade the host.',
        );
      const host_id = hash('sha256', report.secret_hash, 'hex').slice(0, 8);
      // The last admission uses the shared invitation up, and its host must still hear of it.
      const shared = issuedBy(views, localPeer, sharedHash);
      if (shared && issuedBy(views, localPeer, report.secret_hash)?.shared_id === shared.id)
        return { host_id, is_admitted: true };
      const { id, uses } = requireValidInvitation(views, sharedHash, { localPeer, now: clock.now() });
      if (uses === undefined)
        throw new ArcticError('INVALID_REQUEST', 'the invitation is not shared, so its host need not wait.');
      const known = entries.get(host_id);
      if (known?.host.secret_hash !== report.secret_hash || known.host.address !== address) {
        if (known?.host.secret_hash === report.secret_hash) entries.delete(host_id);
        requireRoom(host_id, address);
      }
      entries.set(host_id, {
        host: { ...report, address, shared_id: id },
        since: known?.since ?? isoTime(clock.now()),
        seenAt: clock.monotonic(),
      });
      return { host_id, is_admitted: false };
    },
    list: () =>
      [...present()].map(
        ([
          id,
          {
            host: { secret_hash: _, ...host },
            since,
          },
        ]) => ({ id, ...host, since }),
      ),
    require(id: string): WaitingHost {
      const found = present().get(id);
      if (found !== undefined) return found.host;
      throw new ArcticError('NOT_FOUND', `no host ${id} waits at this member; see: arctic peers waiting`);
    },
  };
}

export type WaitingHosts = ReturnType<typeof createWaitingHosts>;

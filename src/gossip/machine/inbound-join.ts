import { isIP } from 'node:net';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { type Ids, newCorrelationId } from '../../vocabulary/ids.ts';
import type { InventoryItem } from '../../vocabulary/inventory.ts';
import { formatAddress, splitAddress } from '../../vocabulary/net/address.ts';
import { schemeOf } from '../../vocabulary/net/endpoint.ts';
import { admissionFailure, FAILURES, type HandshakeFailure } from '../failures.ts';
import { guestTerms, inventoryDigest, inventoryOf } from '../inventory.ts';
import type { Credentials } from '../messages.ts';
import { REFUSALS_A_MINUTE } from '../parameters.ts';
import type { AdmissionCandidate, JoinContext, MachineDeps, Profile } from './core.ts';
import { type Agreement, consentTo, type PendingHandshake } from './handshake.ts';
import { admit, candidateOf } from './join.ts';
import type { JoinHold } from './join-hold.ts';
import { isPartner } from './links.ts';

export interface InboundJoinDeps {
  readonly machine: MachineDeps;
  readonly ids: Ids;
  readonly joinHold: JoinHold;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  readonly holdReason: () => string | undefined;
  readonly clockReason: () => string | undefined;
}

export type InboundOutcome =
  | { readonly kind: 'member' }
  /** A member that adds this host to its cluster, with the answer that it needs for its decision. */
  | { readonly kind: 'host'; readonly terms: Partial<Credentials> }
  | { readonly kind: 'preview'; readonly inventory: InventoryItem[] }
  | { readonly failure: HandshakeFailure };

/**
 * Where a peer behind a NAT may be reached: the address its packets come from, at the port it says it has. Undefined when that
 * is the address it gave anyhow.
 */
function observedEndpoint(
  remoteAddress: string,
  { address, endpoints }: Pick<Profile, 'address' | 'endpoints'>,
): string | undefined {
  const plain = remoteAddress.replace(/^::ffff:/i, '');
  if (isIP(plain) === 0) return undefined;
  const observed = formatAddress({ ...splitAddress(address), host: plain });
  return observed === address ? undefined : `${schemeOf(endpoints)}://${observed}`;
}

function applicantOf({ party, remoteAddress }: PendingHandshake, agreement: Agreement): AdmissionCandidate {
  const { invitation, merge = false } = agreement.credentials;
  const side = { invited: false, isGuest: invitation !== undefined, merges: merge };
  const candidate = candidateOf(agreement, party.address, party.name, side);
  const observed = observedEndpoint(remoteAddress, party);
  if (observed === undefined) return candidate;
  return { ...candidate, endpoints: [...new Set([...candidate.endpoints, observed])].slice(0, 16) };
}

/** The result judges an initiator that has proved its key and its license. */
export function createInboundJoin(
  deps: InboundJoinDeps,
): (waiting: PendingHandshake, agreement: Agreement) => InboundOutcome {
  const { machine, joinHold } = deps;
  const { clock, identity, report, views } = machine;

  let recentRefusals = 0;
  const recordRefusal = ({ party, remoteAddress }: PendingHandshake, failure: HandshakeFailure): void => {
    if (recentRefusals >= REFUSALS_A_MINUTE) return;
    recentRefusals += 1;
    clock.after(60_000, () => {
      recentRefusals -= 1;
    });
    const { peer_id, address, name } = party;
    const reason = `${failure.text} (${name} asked to join from ${remoteAddress})`;
    deps.record([{ type: 'handshake.failed', entity: peer_id, data: { peer_id, address, reason } }]);
  };

  const refuseForNow = ({ party }: PendingHandshake): HandshakeFailure | undefined => {
    if (deps.holdReason() !== undefined) return FAILURES.catchingUp;
    if (deps.clockReason() !== undefined) return FAILURES.clockAhead;
    return (joinHold.through() ?? party.peer_id) === party.peer_id ? undefined : FAILURES.joinUnfinished;
  };

  return (waiting, agreement) => {
    const { party, credentials } = agreement;
    const known = views.peers.get(party.peer_id);
    if (waiting.intent !== 'join')
      return isPartner(known) ? { kind: 'member' } : { failure: FAILURES.unknownPeer };
    const fields = { peer: party.peer_id, address: waiting.remoteAddress };
    const candidate = applicantOf(waiting, agreement);
    const context: JoinContext = {
      actor: { kind: 'peer', id: party.peer_id, address: waiting.remoteAddress },
      correlationId: newCorrelationId(deps.ids),
    };
    const refuse = (failure: HandshakeFailure): InboundOutcome => {
      recordRefusal(waiting, failure);
      return { failure };
    };

    // A host consents to a limit only while it is alone. A member of its cluster could otherwise take the cluster from it.
    const isAlone = () =>
      views.peers.list().every(({ id }) => id === identity.peerId || id === party.peer_id) &&
      machine.log.versionVector()[party.peer_id] === undefined;
    const consents = credentials.limits === true && isAlone();

    const isNew = known?.membership !== 'member';
    if (isNew) {
      const failure = refuseForNow(waiting);
      if (failure !== undefined) return { failure };
      // Only a host that could join may see the inventory.
      const decision = machine.admit(candidate, context);
      if (decision instanceof ArcticError) return refuse(admissionFailure(decision));
    }
    const inventory = () => inventoryOf(machine, identity.peerId, party.peer_id, clock.now());
    if (credentials.preview) {
      report('info', 'listed the cluster for a host that may join', fields);
      return { kind: 'preview', inventory: inventory() };
    }
    if (credentials.approved !== undefined && credentials.approved !== inventoryDigest(inventory()))
      return refuse(FAILURES.inventoryChanged);

    // Without an invitation this host is the guest. The guest of a cluster must not be able to make that cluster wait.
    const held = isNew && !candidate.isGuest ? joinHold.set(party.peer_id) : undefined;
    const failure = held ?? admit(machine, candidate, context);
    if (failure !== undefined) return refuse(failure);
    if (candidate.isGuest) return { kind: 'member' };
    const { inventory: own, known_peers } = guestTerms(machine, identity.peerId, party.peer_id, clock.now());
    const terms = {
      ...(!isNew && { known_peers }),
      ...(own.length > 0 && { inventory: own }),
      ...(consents && { consent: consentTo(identity, party.peer_id) }),
    };
    return { kind: 'host', terms };
  };
}

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { withReason } from '../../../events/explanation.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { ArcticError, type ErrorDetail } from '../../vocabulary/errors.ts';
import { splitAddress } from '../../vocabulary/net/address.ts';
import type { DataPort } from '../../vocabulary/net/data-ports.ts';
import { otherReason } from '../../vocabulary/reasons/peer.ts';
import { admissionFailure, FAILURES, type HandshakeFailure, toError } from '../failures.ts';
import { HANDSHAKE_PAUSES, HANDSHAKE_TRIES, LAST_TRY, LAST_WAIT } from '../parameters.ts';
import {
  type AdmissionCandidate,
  cannotChange,
  type JoinCommand,
  type JoinContext,
  type MachineDeps,
  once,
} from './core.ts';
import type { Exchange } from './exchange.ts';
import { type Agreement, initiate, licenseOf, localParty } from './handshake.ts';
import type { JoinHold } from './join-hold.ts';
import { addressEndpoints, type Link } from './links.ts';
import type { Membership } from './membership.ts';
import type { Reach } from './reach.ts';

export interface JoinDeps {
  readonly machine: MachineDeps;
  readonly exchange: Exchange;
  readonly membership: Membership;
  readonly joining: Set<PeerId>;
  readonly joinHold: JoinHold;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  readonly running: () => boolean;
  /** Tells when the agent stops, from when on no answer of a peer arrives any more; the result ends that. */
  readonly onStop: (listener: () => void) => () => void;
  readonly holdReason: () => string | undefined;
  /** Asks the peer to open a connection to this host. */
  readonly askBack: (link: Link) => void;
  /** How long that may take, ms. */
  readonly reverseLimit: number;
  /** Limit of one handshake request, ms. */
  readonly handshakeTimeout: number;
  readonly reach: Reach;
  /** What the data planes need, for the operator who opens ports. */
  readonly dataPorts: readonly DataPort[];
}

/** Pause between two comparisons while both logs grow together, ms. */
const SETTLE_PAUSE = 50;

/** What the admission decision gets to see of a finished handshake. */
export function candidateOf(
  agreement: Agreement,
  address: string,
  name: string | null,
  side: Pick<AdmissionCandidate, 'invited' | 'isGuest' | 'merges'>,
): AdmissionCandidate {
  const { party, endpoint, credentials } = agreement;
  return {
    peer_id: party.peer_id,
    public_key: party.public_key,
    name,
    address,
    endpoints: [...new Set([...(endpoint === undefined ? [] : [endpoint]), ...party.endpoints])].slice(0, 16),
    license: licenseOf(credentials),
    members: credentials.members as PeerId[],
    knownPeers: (credentials.known_peers ?? credentials.members) as PeerId[],
    ...side,
    inventory: credentials.inventory,
    invitation: credentials.invitation,
    consent: credentials.consent,
    version: party.version,
  };
}

/** Appends the admission of a peer unless it is a member already; the failure when it may not be one. */
export function admit(
  deps: MachineDeps,
  candidate: AdmissionCandidate,
  context: JoinContext,
): HandshakeFailure | undefined {
  if (deps.views.peers.get(candidate.peer_id)?.membership === 'member') return undefined;
  const decision = deps.admit(candidate, context);
  if (decision instanceof ArcticError) return admissionFailure(decision);
  if (decision.length === 0) return undefined;
  try {
    // As the guest, this host may become a limited member, whose reasons the others would refuse.
    deps.log.append(withReason(decision, context.reason, candidate.isGuest ? 'config' : 'local'), context);
    return undefined;
  } catch (error) {
    if (error instanceof ArcticError) return admissionFailure(error);
    throw error;
  }
}

/** The ports beside the API's, in a sentence: whoever opens or forwards one of them had better do all at once. */
const alsoNeeded = (ports: readonly DataPort[]): string =>
  ports.length === 0
    ? ''
    : `; the traffic itself needs ${new Intl.ListFormat('en').format(ports.map(({ protocol, port }) => `${protocol.toUpperCase()} port ${port}`))} ` +
      "open in both directions ('arctic doctor' tries them)";

/** What to do when nothing came back from an address: which port to open, or that its name leads nowhere. */
function blockedWay(
  failure: HandshakeFailure,
  address: string,
  dataPorts: readonly DataPort[],
): readonly ErrorDetail[] {
  const { host, port } = splitAddress(address);
  if (failure.reason.code === 'not_found') {
    return [
      {
        pointer: '/address',
        message: `this host cannot look up ${host}: check the name and the name servers ('getent hosts ${host}'), or give its IP address`,
      },
    ];
  }
  const silent = NO_ANSWER.some((fault) => fault === failure.reason.code);
  if (!silent) return [];
  return [
    {
      pointer: '/address',
      message:
        `nothing responds at ${address}: the agent must be running there ('systemctl start arctic'), and TCP port ${port} ` +
        `must be open for connections from this host (inbound; on a NAT, forwarded to the agent)${alsoNeeded(dataPorts)}`,
    },
  ];
}
const NO_ANSWER = ['refused', 'timeout', 'no_route', 'reset'] as const;

/** `peers add`: up to three tries of the handshake, admission, then both logs are brought together. */
export function join(
  command: JoinCommand,
  deps: JoinDeps,
  finished: (result: PeerId | ArcticError) => void,
): void {
  const { clock, report } = deps.machine;
  const { address, context, invitation, preview, approved, terms, merge = false } = command;
  const heldBefore = deps.joinHold.through();
  let admitted: PeerId | undefined;
  /** The last try that has presented the invitation. */
  let asked: { readonly peer: PeerId; readonly number: number } | undefined;
  let cancelWait: (() => void) | undefined;
  const done = once((result: PeerId | ArcticError) => {
    cancelWait?.();
    unfollow();
    finished(result);
  });
  const unfollow = deps.onStop(() =>
    done(
      admitted ??
        new ArcticError(
          'UNAVAILABLE',
          `the agent is stopping, so the peer at ${address} was not added; add it again once the agent runs.`,
        ),
    ),
  );
  const lastTry = clock.monotonic() + LAST_TRY;
  const lastWait = clock.monotonic() + LAST_WAIT;

  const refuse = (failure: HandshakeFailure, peer: PeerId | undefined): void => {
    deps.record([
      {
        type: 'handshake.failed',
        entity: peer ?? `address:${address}`,
        data: { peer_id: peer ?? null, address, reason: failure.text },
      },
    ]);
    report('warn', failure.text, { address, ...(peer === undefined ? {} : { peer }) });
    done(toError(failure, blockedWay(failure, address, deps.dataPorts)));
  };

  /** The operator named a member: one that was given up on is tried again. */
  const knownAlready = (peer: PeerId): void => {
    const link = deps.membership.linkOf(peer);
    const { name = peer, address: recorded } = deps.machine.views.peers.get(peer) ?? {};
    // The log of this host may be too old to know that the member has moved.
    if (link.state !== 'active') deps.membership.tryHint(link, address, () => {});
    const message =
      `${address} is the member ${name}, recorded at ${recorded}; if it has moved, run: ` +
      `arctic peers update ${peer} --address ${address}`;
    done(toError(FAILURES.alreadyMember, [{ pointer: '/address', message }]));
  };

  /** The peer may admit this host from here on. A host that another member has admitted must not admit the peer on its own word. */
  const beforeConfirm = (peer: PeerId, number: number): HandshakeFailure | undefined => {
    const reason = deps.joinHold.reason();
    if (reason !== undefined && heldBefore !== undefined && deps.machine.views.peers.get(heldBefore))
      return admissionFailure(cannotChange(reason));
    if (invitation === undefined) return undefined;
    asked = { peer, number };
    return deps.joinHold.set(peer);
  };

  const attempt = (number: number): void =>
    initiate(
      {
        endpoints: addressEndpoints(address),
        intent: 'join',
        expected: undefined,
        invitation,
        approved,
        merge,
        caller: context.actor.id,
        limits: terms?.reach !== undefined,
        preview: preview !== undefined,
        ...(preview === undefined && { beforeConfirm: (peer) => beforeConfirm(peer, number) }),
        timeoutMs: deps.handshakeTimeout,
      },
      deps.machine,
      (result) => {
        if (!deps.running()) return;
        if (preview && result.ok) {
          result.agreement.keys.erase();
          preview(result.agreement.credentials.inventory);
          done(result.agreement.party.peer_id);
        } else if (result.ok) {
          complete(result.agreement);
        } else if (result.failure === FAILURES.alreadyMember && result.peer !== undefined) {
          knownAlready(result.peer);
        } else if (result.failure.retry && number < HANDSHAKE_TRIES && clock.monotonic() < lastTry) {
          report('info', result.failure.text, { address, try: number });
          clock.after(HANDSHAKE_PAUSES[number - 1] ?? 0, () => attempt(number + 1));
        } else {
          // After a lost answer the other side may have admitted this host. It would not refuse a member, so a refusal ends the hold.
          if (asked?.number === number && !result.failure.retry)
            deps.joinHold.set(heldBefore === asked.peer ? undefined : heldBefore);
          refuse(result.failure, result.peer);
        }
      },
    );

  const complete = (agreement: Agreement): void => {
    const peer = agreement.party.peer_id;
    const { holds, keeps_address } = agreement.credentials;
    // A host that has lost its log may add a member of its own cluster, which holds the lost events.
    const side = {
      invited: true,
      isGuest: invitation === undefined,
      merges: merge || (holds > 0 && !deps.machine.views.peers.get(peer)),
    };
    deps.joining.add(peer);
    deps.membership.establish(agreement);
    const link = deps.membership.linkOf(peer);
    deps.exchange.remembers(link, holds);
    // A newcomer may reach the member where no other host can, as over their LAN.
    const isKept = keeps_address && invitation !== undefined;
    const recorded = isKept ? agreement.party.address : address;
    if (recorded !== address) deps.membership.addHint(link, address);
    catchUp(link, (hold) => {
      const candidate = candidateOf(agreement, recorded, command.name ?? agreement.party.name, side);
      const failure =
        hold === undefined
          ? admit(deps.machine, { ...candidate, terms }, context)
          : admissionFailure(new ArcticError('UNAVAILABLE', hold));
      if (failure === undefined) {
        admitted = peer;
        if (heldBefore !== undefined) deps.joinHold.set(peer);
        // A comparison ends only with its last pull, which takes minutes for a long log or on a slow line.
        cancelWait = clock.after(lastWait - clock.monotonic(), () => answerIfLate(link));
        return settle(link);
      }
      deps.joining.delete(peer);
      if (deps.machine.views.peers.get(peer)?.membership !== 'member') deps.membership.drop(peer);
      refuse(failure, peer);
    });
  };

  /** Own-history rule: a host that forgot events of its own fetches them before it appends. Why it still may not, when that failed. */
  const catchUp = (link: Link, next: (hold: string | undefined) => void): void => {
    // A peer that the returned events name needs no admission.
    const isMember = deps.machine.views.peers.get(link.peer)?.membership === 'member';
    const hold = isMember ? undefined : deps.holdReason();
    if (hold === undefined || clock.monotonic() >= lastWait) {
      next(hold);
    } else {
      deps.exchange.compare(link, () => clock.after(SETTLE_PAUSE, () => catchUp(link, next)));
    }
  };

  /** While the log is arriving, the line is paused or full, and a test of its ports would fail too. */
  const answerIfLate = (link: Link): boolean => {
    if (deps.joinHold.through() !== link.peer) return false;
    deps.joining.delete(link.peer);
    done(link.peer);
    return true;
  };

  const settle = (link: Link): void =>
    deps.exchange.compare(link, (outcome) => {
      if (outcome !== 'same' && clock.monotonic() < lastWait && deps.running()) {
        clock.after(SETTLE_PAUSE, () => settle(link));
        return;
      }
      cancelWait?.();
      if (answerIfLate(link)) return;
      // Whatever turns out to be closed, the peer is a member: it is said, and nothing is taken back.
      let left = 2;
      const tested = (): void => {
        left -= 1;
        if (left > 0) return;
        deps.joining.delete(link.peer);
        done(link.peer);
      };
      testReverse(link, tested);
      deps.reach.test(link, tested);
    });

  /** The way back: behind a NAT or a firewall it may be missing, and then pushes and probes of the peer come to nothing. */
  const testReverse = (link: Link, tested: () => void): void => {
    const startedAt = clock.monotonic();
    const wait = (): void => {
      const over = clock.monotonic() - startedAt >= deps.reverseLimit || !deps.running();
      if (link.inboundAt === undefined && !over) {
        clock.after(SETTLE_PAUSE, wait);
        return;
      }
      if (link.inboundAt === undefined) {
        const own = deps.machine.profile().address;
        const { port } = splitAddress(own);
        link.oneWay = true;
        link.reason = otherReason(
          `only one direction works: this agent reaches the peer, but the peer's connections to this agent (${own}) do not arrive; ` +
            `allow inbound TCP port ${port} on this host (on a NAT, forward it), or set ADVERTISE_ADDRESS to an address that others reach and restart the agent`,
        );
        report('warn', link.reason.text, {
          peer: link.peer,
          address,
          protocol: 'tcp',
          port,
          direction: 'inbound',
        });
      }
      tested();
    };
    if (link.inboundAt === undefined) deps.askBack(link);
    wait();
  };

  if (localParty(deps.machine) === undefined)
    done(
      new ArcticError('NOT_BOOTSTRAPPED', 'This agent is not bootstrapped; run `arctic bootstrap` first.'),
    );
  else attempt(1);
}

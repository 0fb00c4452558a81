import { isLimited } from '../../../projections/roles.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { PeerRequest, PeerResponse } from '../contract.ts';
import { FAILURES, type HandshakeFailure, statusOf } from '../failures.ts';
import {
  type Accepted,
  type Confirm,
  type Credentials,
  GOSSIP_PATH,
  HANDSHAKE_PATH,
  type Hello,
  parseJson,
  type Reply,
  type Request,
  readConfirm,
  readHello,
} from '../messages.ts';
import { JOIN_LIMIT, MAX_BODY } from '../parameters.ts';
import type { CallResult, Channel } from './channel.ts';
import type { Clones } from './clones.ts';
import type { Copying } from './copying.ts';
import type { Exchange } from './exchange.ts';
import { answerHello, localCredentials, localParty, sealCredentials, verifyConfirm } from './handshake.ts';
import type { HostReports } from './host-reports.ts';
import { createInboundJoin, type InboundJoinDeps } from './inbound-join.ts';
import type { Introductions } from './introductions.ts';
import type { Link } from './links.ts';
import type { LocalWitnessing } from './local-witness.ts';
import type { Membership } from './membership.ts';
import { createPendingHandshakes } from './pending.ts';
import type { Reach } from './reach.ts';
import type { Recall } from './recall.ts';
import type { RoutedNetworks } from './routed-networks.ts';
import type { Sightings } from './sightings.ts';
import type { Witnessing } from './witness.ts';

export interface ReceptionDeps extends InboundJoinDeps {
  readonly channel: Channel;
  readonly clones: Clones;
  readonly exchange: Exchange;
  readonly membership: Membership;
  readonly witnessing: Witnessing;
  readonly localWitnessing: LocalWitnessing;
  readonly copying: Copying;
  readonly hostReports: HostReports;
  readonly introductions: Introductions;
  readonly reach: Reach;
  readonly recall: Recall;
  readonly routed: RoutedNetworks;
  readonly sightings: Sightings;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly joining: Set<PeerId>;
  readonly call: (link: Link, request: Request, done: (result: CallResult) => void) => void;
}

/** What other agents ask of this one. Bad input gets a status, never a throw. */
export interface Reception {
  handling(request: PeerRequest): Work<PeerResponse>;
  /** Forgets handshakes that were never confirmed. */
  sweep(): void;
  stop(): void;
}

const JSON_HEADERS = { 'content-type': 'application/json' } as const;
const SEALED_HEADERS = { 'content-type': 'application/octet-stream' } as const;

const respond = (status: number, value: unknown): PeerResponse => ({
  status,
  headers: JSON_HEADERS,
  body: Buffer.from(JSON.stringify(value)),
});
const noSession = (): PeerResponse =>
  respond(401, { error: 'There is no such session here; shake hands first.', code: 'UNAUTHORIZED' });
const refusal = (failure: HandshakeFailure): PeerResponse =>
  respond(statusOf(failure), { error: failure.text, code: failure.code, reason: failure.reason.code });

export function createReception(deps: ReceptionDeps): Reception {
  const { machine, membership, exchange, channel, links, joining, recall } = deps;
  const { clock, report } = machine;
  const pending = createPendingHandshakes();
  const judge = createInboundJoin(deps);

  const onHello = (hello: Hello, remoteAddress: string): PeerResponse => {
    if (!pending.admits(remoteAddress)) return refusal(FAILURES.busy);
    if (deps.clones.isOwnProbe(hello)) return refusal(FAILURES.self);
    const isRecalled = recall.admits(hello, hello.from.peer_id as PeerId, remoteAddress);
    const result = answerHello(hello, remoteAddress, machine, isRecalled);
    if ('failure' in result) {
      report('info', result.failure.text, { peer: hello.from.peer_id, address: remoteAddress });
      return refusal(result.failure);
    }
    deps.clones.notice(hello, remoteAddress);
    pending.add(result.pending);
    return respond(200, result.answer);
  };

  const onConfirm = (confirm: Confirm, remoteAddress: string): PeerResponse => {
    // Taken out before anything is checked: a confirmation counts once.
    const waiting = pending.take(confirm.session);
    if (waiting === undefined) return refusal(FAILURES.expired);
    const { party } = waiting;
    const result = verifyConfirm(confirm, waiting, machine);
    const own = localCredentials(machine, party.peer_id);
    const refuse = (failure: HandshakeFailure): PeerResponse => {
      waiting.keys.erase();
      report('warn', failure.text, { peer: party.peer_id, address: remoteAddress });
      return refusal(failure);
    };
    if ('failure' in result) return refuse(result.failure);
    if (own === undefined) return refuse(FAILURES.remoteNotBootstrapped);
    const { agreement } = result;
    const accept = (credentials: Credentials): Accepted => ({
      kind: 'accepted',
      session: agreement.keys.sessionId,
      sealed: sealCredentials(agreement.keys, 'responder', clock.now(), credentials),
    });
    if (recall.admits(waiting, party.peer_id, remoteAddress, agreement.credentials.license))
      return respond(200, accept(recall.begin(agreement, remoteAddress)));
    const outcome = judge(waiting, agreement);
    if ('failure' in outcome) return refuse(outcome.failure);
    if (outcome.kind === 'preview') own.inventory = outcome.inventory;
    if (outcome.kind === 'host') Object.assign(own, outcome.terms);
    // The record that a limited newcomer writes does not count.
    if (waiting.intent === 'join' && !isLimited(machine.views, party.peer_id) && machine.keepsAddress?.())
      own.keeps_address = true;
    const accepted = accept(own);
    if (outcome.kind === 'preview') agreement.keys.erase();
    if (outcome.kind === 'preview') return respond(200, accepted);
    if (waiting.intent === 'join') {
      // A host that was removed holds on to whoever takes it in again until the log says that it is back.
      joining.add(party.peer_id);
      clock.after(JOIN_LIMIT, () => {
        joining.delete(party.peer_id);
        membership.review();
      });
    }
    membership.establish(agreement);
    exchange.remembers(membership.linkOf(party.peer_id), agreement.credentials.holds);
    return respond(200, accepted);
  };

  const onHandshake = (request: PeerRequest): PeerResponse => {
    if (localParty(machine) === undefined)
      return respond(412, {
        error: 'This agent is not bootstrapped; run `arctic bootstrap` first.',
        code: 'NOT_BOOTSTRAPPED',
      });
    const body = parseJson(request.body);
    const hello = readHello(body);
    if (hello !== undefined) return onHello(hello, request.remoteAddress);
    const confirm = readConfirm(body);
    if (confirm !== undefined) return onConfirm(confirm, request.remoteAddress);
    return respond(400, { error: FAILURES.malformed.text, code: 'INVALID_REQUEST' });
  };

  /** SWIM's indirect probe: look, and tell whoever asked if there was an answer. */
  const probe = (asker: Link, target: Link): void =>
    exchange.ping(target, (result) => {
      if (result.ok) deps.call(asker, { kind: 'probed', target: target.peer }, () => {});
    });

  function* answering(link: Link, request: Request): Work<Reply> {
    switch (request.kind) {
      case 'probe': {
        // After a join the other side asks for its own sake: does a connection in the other direction come through?
        if (request.target === link.peer) exchange.ping(link, () => {});
        const target = links.get(request.target as PeerId);
        if (target !== undefined && target !== link) {
          membership.suspectedBy(target, link);
          probe(link, target);
          if (target.state === 'suspect' || target.state === 'unreachable')
            return { kind: 'ok', silent: true };
        }
        return { kind: 'ok' };
      }
      case 'probed': {
        const target = links.get(request.target as PeerId);
        if (target !== undefined) membership.vouched(target);
        return { kind: 'ok' };
      }
      case 'witness':
        return deps.witnessing.answer(link, request.note);
      case 'witness_local':
        return deps.localWitnessing.answer(link, request.offer);
      case 'copy':
        return deps.copying.answer(link, request);
      case 'status':
        return deps.hostReports.answer(link, request);
      case 'reach':
        return deps.reach.answer(link, request);
      case 'routes':
        return deps.routed.answer(link);
      case 'missed_sites': {
        const sites = deps.machine.missedSites?.(link.peer);
        return sites ? { kind: 'missed_sites', sites: [...sites] } : { kind: 'ok' };
      }
      case 'sighted':
        deps.sightings.receive(link, request);
        return { kind: 'ok' };
      case 'introduce':
      case 'introduced':
        deps.introductions.receive(link, request);
        return { kind: 'ok' };
      case 'bye':
        membership.stopped(link);
        return { kind: 'ok' };
      default:
        return yield* exchange.answering(link, request);
    }
  }

  function* onGossip(request: PeerRequest): Work<PeerResponse> {
    const opened = channel.open(request.method, GOSSIP_PATH, request.body);
    if (opened === 'refused')
      return respond(403, {
        error: 'The message does not verify, or it was received before.',
        code: 'FORBIDDEN',
      });
    if (opened === 'unknown') return noSession();
    if (opened.session.isProbation) {
      const reply = yield* recall.answering(opened.session, opened.request);
      return reply === undefined
        ? noSession()
        : {
            status: 200,
            headers: SEALED_HEADERS,
            body: opened.answer(reply),
            isProven: recall.hasReturned(opened.session),
          };
    }
    const link = links.get(opened.session.peerId);
    if (link === undefined) return noSession();
    const fresh = !opened.session.confirmed;
    membership.confirmed(link, opened.session);
    membership.heard(link, opened.skew);
    link.inboundAt = clock.monotonic();
    link.offeredAt = undefined;
    if (!request.held) deps.sightings.noteSource(link, request.remoteAddress);
    if (link.oneWay) {
      link.oneWay = false;
      link.reason = null;
    }
    const reply = yield* answering(link, opened.request);
    // This request came by a dial, whatever it says.
    if (!link.holds) link.holdAskedAt = undefined;
    let body: Uint8Array;
    try {
      body = opened.answer(reply);
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      report('warn', 'a response to a peer is too large to send', { peer: link.peer, reason: error.message });
      return respond(413, { error: 'The response is too large to send.', code: 'TOO_LARGE' });
    }
    // The first word under a new session: compare the logs from this side too.
    if (fresh && link.idleSince === undefined) clock.after(0, () => membership.contact(link, () => {}));
    return { status: 200, headers: SEALED_HEADERS, body, isProven: true };
  }

  return {
    *handling(request) {
      if (request.body.length > MAX_BODY)
        return respond(413, { error: `A message has at most ${MAX_BODY} bytes.`, code: 'TOO_LARGE' });
      if (request.method === 'POST' && request.path === HANDSHAKE_PATH) return onHandshake(request);
      if (request.method === 'POST' && request.path === GOSSIP_PATH) return yield* onGossip(request);
      return respond(404, { error: 'The protocol between agents has no such endpoint.', code: 'NOT_FOUND' });
    },
    sweep() {
      pending.sweep(clock.monotonic());
    },
    stop() {
      pending.clear();
    },
  };
}

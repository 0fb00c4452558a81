/**
 * Finds another agent that has this peer's key. The probe is a hello from a made-up peer that is never confirmed: an agent of
 * any version answers it with a signature, and changes nothing.
 */
import { peerIdOf } from '../../../events/proof/peer-id.ts';
import { transcriptOf, verifyTranscript } from '../../identity/handshake-keys.ts';
import type { CloneReport } from '../contract.ts';
import { HANDSHAKE_PATH, type Hello, parseJson, readAnswer } from '../messages.ts';
import {
  CLONE_REPORTED_FOR,
  HANDSHAKE_TIMEOUT,
  OFFERED_PROTOCOLS,
  REQUEST_TIME_WINDOW,
} from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import { localParty } from './handshake.ts';
import { offerKeys } from './key-exchange.ts';
import { addressEndpoints } from './links.ts';

export interface Clones {
  /** Asks the recorded address of this peer; `report` names it once another agent has proved this peer's key there. */
  findOriginal(done: () => void): void;
  /** A NAT address or a DNS name has led a probe back to this agent. */
  isOwnProbe(hello: Hello): boolean;
  /** Notes the sender if the hello is the probe of a clone. */
  notice(hello: Hello, remoteAddress: string): void;
  report(): CloneReport;
}

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');
const proofText = ({ from, time }: Hello): Buffer =>
  Buffer.from(`arctic v1 clone probe\n${from.peer_id} ${time}`);

export function createClones(deps: MachineDeps): Clones {
  const { clock, identity, random } = deps;
  let aliasKey: Uint8Array | undefined;
  let original: string | undefined;
  let clone: { readonly host: string; readonly until: number } | undefined;

  return {
    findOriginal(done) {
      const party = localParty(deps);
      const address = deps.views.peers.get(identity.peerId)?.address;
      if (party === undefined || address === undefined) return done();
      aliasKey ??= random.bytes(32);
      const hello: Hello = {
        kind: 'hello',
        protocols: [...OFFERED_PROTOCOLS],
        ...offerKeys(deps).fields,
        intent: 'join',
        to: identity.peerId,
        challenge: base64(random.bytes(32)),
        time: Math.trunc(clock.now()),
        from: { ...party, endpoints: [], peer_id: peerIdOf(aliasKey), public_key: base64(aliasKey) },
      };
      hello.clone_proof = base64(identity.sign(proofText(hello)));
      const request = {
        endpoints: addressEndpoints(address),
        path: HANDSHAKE_PATH,
        contentType: 'application/json',
        body: Buffer.from(JSON.stringify(hello)),
        timeoutMs: HANDSHAKE_TIMEOUT,
      };
      deps.transport.post(request, (outcome) => {
        const answer = outcome.kind === 'answer' ? readAnswer(parseJson(outcome.body)) : undefined;
        if (answer === undefined) return done();
        const signature = Buffer.from(answer.signature, 'base64');
        const found = verifyTranscript(
          deps.verify,
          identity.publicKey,
          'responder',
          transcriptOf(hello, answer),
          signature,
        );
        if (found) original = address;
        done();
      });
    },
    isOwnProbe: ({ from }) => aliasKey !== undefined && from.peer_id === peerIdOf(aliasKey),
    notice(hello, remoteAddress) {
      if (hello.clone_proof === undefined || Math.abs(hello.time - clock.now()) > REQUEST_TIME_WINDOW) return;
      if (deps.verify(identity.publicKey, proofText(hello), Buffer.from(hello.clone_proof, 'base64')))
        clone = { host: remoteAddress, until: clock.monotonic() + CLONE_REPORTED_FOR };
    },
    report: () => ({
      original,
      clone: clone !== undefined && clock.monotonic() < clone.until ? clone.host : undefined,
    }),
  };
}

/** Makes the detector of a condition from a test of one peer. */

import type { Instance } from '../contract.ts';
import type { Facts, PeerFacts } from '../facts.ts';
import { about } from './of-facts.ts';

export const ofPeers = (select: (peer: PeerFacts, facts: Facts) => Instance | undefined) => (facts: Facts) =>
  facts.peers?.flatMap((peer) => {
    const instance = select(peer, facts);
    return instance === undefined ? [] : [{ ...about('peer', peer), ...instance }];
  });

/** For a fault on the way to a peer. That of an unrelated peer is only a note, so the agent does not record it. */
export const ofContacts = (select: Parameters<typeof ofPeers>[0]) =>
  ofPeers((peer, facts) => {
    const instance = select(peer, facts);
    return instance && peer.isUnrelated ? { ...instance, severity: 'info' } : instance;
  });

/** For a fact that only the agent knows. A check from outside lacks the field, and leaves the condition to the agent's report. */
export const ofPeersWith =
  (
    field: 'kcpSilent' | 'throttle' | 'rewrote' | 'unwritable' | 'stalled',
    select: Parameters<typeof ofPeers>[0],
    among = ofPeers,
  ) =>
  (facts: Facts): readonly Instance[] | undefined =>
    facts.peers?.every((peer) => peer[field] !== undefined) === true ? among(select)(facts) : undefined;

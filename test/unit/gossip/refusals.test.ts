/** A refused handshake means the same from an agent that sends a code and from one that sends only a sentence. */
import t from 'tap';
import { FAILURES, remoteFailure, statusOf } from '../../../src/gossip/failures.ts';
import { readPeerReason } from '../../../src/vocabulary/reasons/older.ts';

t.test('the code decides, however the refusal is worded', async (t) => {
  for (const failure of Object.values(FAILURES)) {
    const { code, text, reason } = failure;
    const older = remoteFailure(statusOf(failure), { error: text, code });
    t.equal(remoteFailure(statusOf(failure), { error: 'reworded', code, reason: reason.code }), older, text);
    if (failure !== FAILURES.alreadyMember && failure !== FAILURES.removed) t.equal(older, failure);
  }
});

t.test('an unknown refusal keeps its sentence', async (t) => {
  for (const reason of [undefined, 'other', 'of_a_newer_agent'])
    t.match(remoteFailure(400, { error: 'handshake failed: no room', reason }), {
      text: /^handshake failed: no room$/,
      reason: { code: 'other' },
    });
});

t.test('the stored sentences of older agents have codes', async (t) => {
  for (const [text, code] of [
    ['handshake failed: connection refused', 'refused'],
    ['answers other members but not this host: connection timeout', 'timeout'],
    ['the peer announced that it stops', 'stopped'],
    ['it does not answer', 'silent'],
    ['it does not answer, and this host has the same private address', 'same_private_address'],
  ] as const)
    t.equal(readPeerReason(text).code, code);
});

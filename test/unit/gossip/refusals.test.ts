import t from 'tap';
import { FAILURES, remoteFailure, statusOf } from '../../../src/gossip/failures.ts';

const MEANS_HERE = new Map([
  [FAILURES.alreadyMember, FAILURES.unavailable],
  [FAILURES.removed, FAILURES.removedThere],
]);

t.test('the code decides, however the refusal is worded', async (t) => {
  for (const failure of Object.values(FAILURES)) {
    const { code, text, reason } = failure;
    const heard = remoteFailure(statusOf(failure), { error: 'reworded', code, reason: reason.code });
    t.equal(heard, MEANS_HERE.get(failure) ?? failure, text);
  }
});

t.test('an unknown refusal keeps its sentence', async (t) => {
  for (const reason of [undefined, 'other', 'of_a_newer_agent'])
    t.match(remoteFailure(400, { error: 'handshake failed: no room', reason }), {
      text: /^handshake failed: no room$/,
      reason: { code: 'other' },
    });
});

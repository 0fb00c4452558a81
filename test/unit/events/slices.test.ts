import t from 'tap';
import { atOnce, inSlices } from '../../../src/scheduling/slices.ts';

const outlastSlice = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6);

t.test('jobs take turns, one slice a turn between them all', async (t) => {
  let turn = 0;
  let counting = setImmediate(function count() {
    turn += 1;
    counting = setImmediate(count);
  });
  const steps: { name: string; turn: number }[] = [];
  function* job(name: string) {
    for (let step = 0; step < 3; step += 1) {
      yield;
      outlastSlice();
      steps.push({ name, turn });
    }
    yield;
    return name;
  }
  t.same(await Promise.all(['a', 'b', 'c'].map((name) => inSlices(job(name)))), ['a', 'b', 'c']);
  clearImmediate(counting);
  t.equal(new Set(steps.map((step) => step.turn)).size, 9);
  t.match(steps.map((step) => step.name).join(''), /abcabc/);
  t.equal(atOnce(job('d')), 'd');
});

t.test('an abort ends the work, which cleans up, and no other', async (t) => {
  let cleaned = 0;
  function* job(steps: number) {
    try {
      for (let step = 0; step < steps; step += 1) yield outlastSlice();
    } finally {
      cleaned += 1;
    }
  }
  const client = new AbortController();
  const [endless, other] = [inSlices(job(Infinity), client.signal), inSlices(job(3))];
  client.abort(new Error('gone'));
  await t.rejects(endless, /gone/);
  await other;
  t.equal(cleaned, 2);
});

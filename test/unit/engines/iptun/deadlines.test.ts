import t from 'tap';
import { Deadlines } from '../../../../src/engines/iptun/deadlines.ts';
import fc from '../../../properties.ts';

t.test('the heap answers as a plain map of the earliest deadlines does', async (t) => {
  const steps = fc.array(fc.tuple(fc.option(fc.nat(40), { freq: 8 }), fc.nat(100)), { size: 'large' });
  const agrees = fc.property(steps, (all) => {
    const [heap, plain] = [new Deadlines<number>(), new Map<number, number>()];
    return all.every(([key, at]) => {
      if (key === null) {
        const due = [...plain].filter(([, one]) => one <= at).map(([one]) => one);
        if (`${heap.take(at).sort()}` !== `${due.sort()}`) return false;
        for (const one of due) plain.delete(one);
      } else {
        heap.add(key, at);
        plain.set(key, Math.min(at, plain.get(key) ?? at));
      }
      return heap.next === Math.min(...plain.values());
    });
  });
  t.doesNotThrow(() => fc.assert(agrees));
});

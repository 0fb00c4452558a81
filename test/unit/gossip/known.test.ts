import t from 'tap';
import { Known } from '../../../src/gossip/machine/known.ts';
import { TipTable } from '../../../src/gossip/machine/tips.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import fc from '../../properties.ts';

const origin = fc.nat(40).map((number) => `peer_${number}` as PeerId);
const tip = fc.integer({ min: 1, max: 50 }).map((seq) => ({ seq, hash: `h${seq}` }));
const step = fc.record({
  kind: fc.constantFrom('write', 'drop', 'raise', 'forget', 'agree', 'reset'),
  origin,
  tip,
  vector: fc.array(fc.tuple(origin, tip)),
});

t.test(
  'the lag of a peer is the sum of the events that it lacks, after any changes on both sides',
  async (t) => {
    await t.resolves(
      fc.assert(
        fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
          const known = new Known();
          let ours = TipTable.empty;
          return steps.every(({ kind, origin, tip, vector }) => {
            if (kind === 'write') ours = ours.with([[origin, tip]]);
            if (kind === 'drop') ours = ours.with([[origin, undefined]]);
            if (kind === 'raise') known.raise(origin, tip);
            if (kind === 'forget') known.forget(origin);
            if (kind === 'agree') known.agree(ours);
            if (kind === 'reset') known.reset(ours, new Map(vector));
            const lacking = [...ours].map(([id, { seq }]) => Math.max(0, seq - (known.get(id)?.seq ?? 0)));
            return known.lagBehind(ours) === lacking.reduce((sum, one) => sum + one, 0);
          });
        }),
      ),
    );
  },
);

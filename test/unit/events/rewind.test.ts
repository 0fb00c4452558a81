import { join } from 'node:path';
import t from 'tap';
import { writeRewound } from '../../../events/log/rewind.ts';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { verifyLog } from '../../../events/proof/verify.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { systemRandom } from '../../../src/vocabulary/clock.ts';
import {
  agentStarted,
  keyOf,
  openHost,
  operator,
  routeAdded,
  seedOf,
  setClock,
  temporaryDirectory,
} from './given-log.ts';

for (const [whose, before] of [
  ['own', 3],
  ['own', 1_500],
  ['far', 3],
  ['far', 1_500],
] as const)
  t.test(
    `a rewound log lacks the ${whose} events after number ${before}, and keeps the others`,
    async (t) => {
      const directory = temporaryDirectory(t);
      const [from, to, clock] = [join(directory, 'a.db'), join(directory, 'b.db'), setClock()];
      const [own, far] = [
        openHost({ path: from, clock }),
        openHost({ path: join(directory, 'far.db'), n: 2, clock }),
      ];
      for (const count of [before, 100, 1]) {
        const routes = Array.from({ length: count }, (_, n) => routeAdded(n + 1));
        own.append([agentStarted, ...routes], operator);
        atOnce(own.receiving(far.origin, keyOf(2), far.append(routes, operator)));
      }
      own.meta.set('kept', 'old');
      own.meta.set('changed', 'old');
      const [vector, head] = [own.versionVector(), own.head];
      const late = openHost({ path: join(directory, 'late.db'), n: 3, clock });
      atOnce(own.receiving(late.origin, keyOf(3), late.append([routeAdded(1)], operator)));
      late.close();
      own.close();
      far.close();

      const { origin } = whose === 'own' ? own : far;
      const deps = { signer: createSigner(seedOf(1)), clock, random: systemRandom, onError: t.error };
      writeRewound(
        from,
        to,
        { origin, seq: before + 1, meta: { changed: 'new' }, actor: operator.actor },
        deps,
      );
      t.equal(verifyLog({ path: to }).fault, undefined);
      const [former, rewound] = [openHost({ path: from, clock }), openHost({ path: to, clock })];
      t.teardown(() => void [former.close(), rewound.close()]);
      t.equal(former.head, head + 1);
      t.same(rewound.versionVector(), { ...vector, [origin]: before }, 'and nothing of a later origin');
      t.same(['kept', 'changed'].map(rewound.meta.get), ['old', 'new']);
      t.match(rewound.read({ types: ['log.restored', 'log.rewound'] }), [
        { type: 'log.rewound', actor: operator.actor, data: { origin, from_seq: before + 1 } },
      ]);
    },
  );

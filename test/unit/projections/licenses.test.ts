import t from 'tap';
import type { AnyEvent } from '../../../events/envelope.ts';
import { Fold } from '../../../projections/fold.ts';
import type { Trusts } from '../../../projections/folds/license.ts';
import type { LicenseId } from '../../../src/vocabulary/brand.ts';
import fc from '../../properties.ts';
import { History, peer } from './history.ts';

const foreign: Trusts = ({ license_id }) => !license_id.startsWith('lic_foreign');

const foldWith = (trusts: Trusts, events: readonly AnyEvent[]): Fold => {
  const fold = new Fold(undefined, trusts);
  for (const event of events) fold.apply(event);
  return fold;
};

/** Two members, a license for both and one of another issuer, issued long after it, for one. */
const history = (): History => {
  const made = new History();
  made.license(peer(1), 2, '2026-01-01T00:00:00Z', 'ours');
  for (const n of [1, 2]) made.member(n);
  made.license(peer(2), 1, '2035-01-01T00:00:00Z', 'foreign');
  return made;
};

t.test('a license that is not trusted here never takes effect here', async (t) => {
  const { events } = history();
  for (const arrived of [events, [...events].reverse()]) {
    const here = foldWith(foreign, arrived);
    t.equal(here.license()?.license_id, 'lic_ours');
    t.match(here.untrustedLicense(), {
      license: { license_id: 'lic_foreign' },
      installed_by: [peer(2)],
    });
    t.same(
      here.peers.list().map(({ membership }) => membership),
      ['member', 'member'],
      'nor does its node cap',
    );
    const there = foldWith(() => true, arrived);
    t.equal(there.license()?.license_id, 'lic_foreign');
    t.equal(there.untrustedLicense(), undefined);
    t.equal(there.peers.get(peer(2))?.membership, 'set_aside');
    t.equal(here.digest(), there.digest(), 'both have folded the same');
  }
});

t.test('a later one that is trusted takes the place of ours, whatever the date of the other', async (t) => {
  const made = history();
  made.license(peer(1), 5, '2027-01-01T00:00:00Z', 'next');
  t.equal(foldWith(foreign, made.events).license()?.license_id, 'lic_next');
});

t.test('it takes effect when its root comes, and keeps it when the root is lost while running', async (t) => {
  let trusted = new Set(['lic_ours']);
  const fold = foldWith(({ license_id }) => trusted.has(license_id), history().events);
  t.equal(fold.license()?.license_id, 'lic_ours');
  trusted = new Set(['lic_ours', 'lic_foreign']);
  fold.reconsiderLicenses();
  t.equal(fold.license()?.license_id, 'lic_foreign');
  t.equal(fold.untrustedLicense(), undefined);
  trusted = new Set();
  fold.reconsiderLicenses();
  t.equal(fold.license()?.license_id, 'lic_foreign');
  t.equal(foldWith(() => false, history().events).license(), undefined, 'a start finds none');
});

t.test('in any order and over a snapshot, the latest issued of the trusted is in force', async (t) => {
  const issued = fc.uniqueArray(
    fc.record({ day: fc.integer({ min: 10, max: 28 }), trusted: fc.boolean(), by: fc.constantFrom(1, 2) }),
    { minLength: 1, maxLength: 8, selector: ({ day }) => day },
  );
  await fc.assert(
    fc.property(
      issued.chain((all) =>
        fc.tuple(fc.constant(all), fc.shuffledSubarray(all, { minLength: all.length }), fc.nat(all.length)),
      ),
      ([all, arrived, cut]) => {
        const made = new History();
        for (const { day, trusted, by } of arrived)
          made.license(peer(by), 5, `2026-01-${day}T00:00:00Z`, `${trusted ? 'ours' : 'foreign'}${day}`);
        const before = foldWith(foreign, made.events.slice(0, cut));
        const fold = Fold.decode(before.encode(), foreign);
        for (const event of made.events.slice(cut)) fold.apply(event);
        const days = all.filter(({ trusted }) => trusted).map(({ day }) => day);
        const expected = days.length === 0 ? undefined : (`lic_ours${Math.max(...days)}` as LicenseId);
        return fold.license()?.license_id === expected;
      },
    ),
    { numRuns: 300 },
  );
  t.pass();
});

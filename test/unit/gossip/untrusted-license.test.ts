import t from 'tap';
import type { LicenseId } from '../../../src/vocabulary/brand.ts';
import { FORGED_SIGNATURE, testLicense, World } from '../../simulation/world.ts';

const HOUR = 3_600_000;

t.test('a license that one member alone can verify changes nothing for the others', async (t) => {
  const world = new World(3);
  const [a, b, , odd] = world.cluster(4, { heartbeat: 10_000 });
  if (a === undefined || b === undefined || odd === undefined) throw new Error('four hosts are needed');
  world.until(() => world.converged(), 30_000);
  const license = testLicense({
    license_id: 'lic_zzz' as LicenseId,
    issued_at: '2035-01-01T00:00:00.000Z',
    signature: FORGED_SIGNATURE,
    max_nodes: 1,
  });
  // It has another root than the others, and obeys what that signed.
  Object.assign(odd, { license });
  odd.views.reconsiderLicenses();
  odd.append({
    type: 'license.installed',
    entity: license.license_id,
    data: { license: { ...license, features: [] } },
  });
  t.ok(world.until(() => world.converged(), 30_000));
  t.equal(odd.views.license()?.license_id, 'lic_zzz');
  t.equal(a.views.license()?.license_id, 'lic_sim');
  // Every session is renewed by then, with the license in force shown on both sides.
  world.time.advance(3 * HOUR);
  for (const other of [b, odd]) t.equal(a.running.observed(other.peerId).state, 'active');
  const newcomer = world.add({ license });
  newcomer.bootstrap();
  newcomer.start();
  t.match(world.tryJoin(newcomer, a.address), { code: 'LICENSE_MISMATCH' }, 'nobody is let in with it');
  const next = testLicense({
    license_id: 'lic_next' as LicenseId,
    issued_at: '2026-01-01T00:00:00.000Z',
  });
  b.append({
    type: 'license.installed',
    entity: next.license_id,
    data: { license: { ...next, features: [] } },
  });
  world.time.advance(5_000);
  t.equal(a.views.license()?.license_id, 'lic_next', 'a genuine one takes effect in spite of it');
});

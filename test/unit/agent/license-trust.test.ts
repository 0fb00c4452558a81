import { rmSync } from 'node:fs';
import t from 'tap';
import { createProjections } from '../../../projections/runner.ts';
import { createLicenseRoot, issueLicense } from '../../../src/identity/license.ts';
import { createLicenseTrust, requireSoundLicense } from '../../../src/identity/license-trust.ts';
import { openLocalPeer, random } from '../local-peer.ts';

t.test('a license that its issuer made for another customer never takes effect', async (t) => {
  const { directory, clock, ids, log, projections: unused } = openLocalPeer('arctic-trust-');
  unused.stop();
  const root = createLicenseRoot(random);
  const roots = [{ name: 'issuer', publicKey: root.publicKey }];
  const { trusts } = createLicenseTrust({ trustRoots: () => roots, log, clock });
  const projections = createProjections({ localPeer: log.origin }, { log, clock, trusts });
  projections.start();
  t.teardown(() => {
    projections.stop();
    log.close();
    rmSync(directory, { recursive: true });
  });
  const { views } = projections;
  const install = (customerId: string) => {
    const terms = { customerId, maxNodes: 1, maxServices: 1, features: [], expiresAt: clock.now() + 1e9 };
    const { features, ...license } = issueLicense(root, terms, { clock, ids });
    const data = { license: { ...license, features: [...features] } };
    log.append([{ type: 'license.installed', entity: license.license_id, data }], {
      actor: { kind: 'system', id: null, address: null },
      correlationId: 'test',
    });
    return license.license_id;
  };

  const first = install('cust_ours');
  t.equal(views.license()?.license_id, first);
  clock.advance(1_000);
  const foreign = install('cust_other');
  t.equal(views.license()?.license_id, first);
  t.equal(views.untrustedLicense()?.license.license_id, foreign);
  clock.advance(1_000);
  const next = install('cust_ours');
  t.equal(views.license()?.license_id, next);

  const untrustedLicense = () => ({ license: { ...(views.license() as object) } as never });
  t.doesNotThrow(() => requireSoundLicense({ license: views.license, untrustedLicense }, () => roots));
  t.throws(
    () => requireSoundLicense({ license: () => undefined, untrustedLicense }, () => roots),
    { code: 'LICENSE_MISMATCH' },
    'a host without any that counts does not start',
  );
});

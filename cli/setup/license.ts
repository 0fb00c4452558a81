/** Puts the license of the plan and its root on this host. */
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { createLicenseRoot, formatRootKey, issueLicense, parseRootKey } from '../../src/identity/license.ts';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import { formatPublicRoot, loadTrustRoots } from '../../src/identity/trust-roots.ts';
import { systemRandom } from '../../src/vocabulary/clock.ts';
import { createIds } from '../../src/vocabulary/ids.ts';
import { parseExpiry } from '../commands/license-issuer.ts';
import { type Issued, keptLicense, type Plan, type Work } from './answers.ts';
import { isRootKey, readRoot, welcomedLicense } from './checks.ts';

/** @param root the key in base64, or its file */
function trustRoot({ configDir, did }: Work, root: string, issuer = root): void {
  const directory = join(configDir, 'trust-roots');
  const { publicKey } = readRoot(root);
  if (loadTrustRoots(directory).some((one) => Buffer.from(one.publicKey).equals(publicKey))) return;
  const wanted = join(directory, !isRootKey(root) && root.endsWith('.pub') ? basename(root) : 'root.pub');
  const path = existsSync(wanted) ? join(directory, `root-${Date.now()}.pub`) : wanted;
  writeFileSync(path, formatPublicRoot(publicKey));
  chmodSync(path, 0o644);
  did(`trusts licenses signed by ${issuer} (${path})`, 'detail');
}

/** Also for a host that has been bootstrapped: it must verify the license of the member that it joins. */
export function trustIssuers(work: Work, { license, joining }: Plan): void {
  const welcome = joining?.welcome;
  if (welcome !== undefined) trustRoot(work, welcomedLicense(welcome).root, `the root of ${welcome.name}`);
  if (license?.kind === 'file' && license.rootFile !== undefined) trustRoot(work, license.rootFile);
}

function issue(work: Work, { customer, directory, expires, maxNodes, maxServices }: Issued) {
  const { clock } = work.context;
  const [keyPath, publicPath] = [join(directory, 'root.key'), join(directory, 'root.pub')];
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  if (!existsSync(keyPath)) {
    writePrivateFile(keyPath, formatRootKey(createLicenseRoot(systemRandom)), { replace: false });
    work.did(`created the license root ${keyPath}`, 'detail');
  }
  const root = parseRootKey(readFileSync(keyPath, 'utf8'), keyPath);
  if (!existsSync(publicPath)) writeFileSync(publicPath, formatPublicRoot(root.publicKey), { mode: 0o644 });
  trustRoot(work, publicPath);
  return issueLicense(
    root,
    {
      customerId: customer,
      maxNodes,
      maxServices,
      features: [],
      expiresAt: parseExpiry(expires, clock.now()),
    },
    { clock, ids: createIds({ clock, random: systemRandom }) },
  );
}

/** Gives the file to bootstrap with. */
export function provideLicense(work: Work, { license: answer, joining }: Plan): string {
  if (answer?.kind === 'file') return answer.path;
  const welcome = joining?.welcome;
  const license =
    answer?.kind === 'issue' ? issue(work, answer) : welcome && welcomedLicense(welcome).license;
  if (license === undefined) throw new TypeError('setup has no license');
  const path = keptLicense(work.configDir);
  writePrivateFile(path, `${JSON.stringify(license, null, 2)}\n`, { replace: true });
  work.did(
    answer?.kind === 'issue'
      ? `issued license ${license.license_id} for ${license.customer_id} (${path})`
      : `received the license from ${welcome?.name} (${path})`,
    'detail',
  );
  return path;
}

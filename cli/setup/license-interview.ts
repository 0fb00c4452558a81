/** Where the license comes from. Each one is verified here, before anything is bootstrapped with it. */
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import type { Welcome } from '../../src/identity/welcome.ts';
import { DEFAULT_TERMS, parseExpiry } from '../commands/license-issuer.ts';
import { toFailure, usageFailure } from '../failure.ts';
import { type Issued, type Joining, keptLicense, type LicenseAnswer } from './answers.ts';
import type { Asker } from './ask.ts';
import {
  checkLicense,
  customerFault,
  customerId,
  type Fault,
  isRootKey,
  rootKeyIn,
  welcomedLicense,
} from './checks.ts';
import { checkedFlag, missing, pathOf, refuseFlag, type World } from './world.ts';

function limitOf({ input }: World, flag: 'max-nodes' | 'max-services'): number {
  const limit = input.number(flag) ?? DEFAULT_TERMS[flag];
  return limit >= 1 ? limit : refuseFlag(flag, 'it must be 1 or more.');
}

const check = (world: World, path: string, root?: string) =>
  checkLicense(path, join(world.settings.configDir, 'trust-roots'), world.now, root);

export function expiryFault({ now }: World, text: string): Fault {
  try {
    const end = parseExpiry(text, now);
    if (end > now && end < Date.UTC(10_000)) return undefined;
  } catch {}
  return 'Enter a future date such as 2040-12-31, or a time from now such as 3650d.';
}

/** A license to issue here, with the terms of the flags. */
export const issuedHere = (world: World, customer = 'self'): Issued => ({
  kind: 'issue',
  customer: customerId(customer),
  directory: pathOf(world.input.text('license-root')) ?? world.rootDirectory,
  expires: checkedFlag(world, 'license-expires', (text) => expiryFault(world, text)) ?? DEFAULT_TERMS.expires,
  maxNodes: limitOf(world, 'max-nodes'),
  maxServices: limitOf(world, 'max-services'),
});

/** A host that is set up again keeps the license that it issued before: its cluster may still use that one. */
function issuedOnce(world: World, customer: string): LicenseAnswer {
  const wanted = issuedHere(world, customer);
  const [path, rootFile] = [keptLicense(world.settings.configDir), join(wanted.directory, 'root.pub')];
  const { license, fault, root } = check(world, path, rootFile);
  const fits = fault === undefined && license?.customer_id === wanted.customer;
  const { input } = world;
  const terms = input.text('license-expires') ?? input.number('max-nodes') ?? input.number('max-services');
  return fits && root === rootKeyIn(rootFile) && terms === undefined
    ? { kind: 'file', path, rootFile }
    : wanted;
}

function flagged(world: World): LicenseAnswer | undefined {
  const path = pathOf(world.input.text('license-file'));
  if (path !== undefined && world.input.text('customer') !== undefined)
    throw usageFailure('--license-file and --customer contradict each other; give one of them.');
  const customer = checkedFlag(world, 'customer', customerFault);
  if (customer !== undefined) return issuedOnce(world, customer);
  if (path === undefined) return undefined;
  const { fault, rootFile } = check(world, path, pathOf(world.input.text('trust-root')));
  return fault === undefined ? { kind: 'file', path, rootFile } : refuseFlag('license-file', fault);
}

/** Whether the member would take a host with this license. */
function fits(world: World, license: LicenseAnswer, welcome: Welcome): boolean {
  const found = license.kind === 'file' ? check(world, license.path, license.rootFile) : undefined;
  const [customer, root] =
    license.kind === 'issue'
      ? [license.customer, rootKeyIn(join(license.directory, 'root.pub'))]
      : [found?.license?.customer_id, found?.root];
  return customer === welcomedLicense(welcome).license.customer_id && welcome.roots.includes(root ?? '');
}

/** A license that nobody here vouches for is taken, and its root asked for. */
function fileFault(world: World, path: string): Fault {
  const { fault, lacksRoot } = check(world, path);
  return lacksRoot ? undefined : fault;
}

async function withRoot(world: World, asker: Asker, path: string): Promise<LicenseAnswer> {
  const found = check(world, path);
  if (found.fault === undefined) return { kind: 'file', path, rootFile: found.rootFile };
  const rootOf = (text: string) => (isRootKey(text) ? text : pathOf(text));
  const answer = await asker.text({
    flag: 'trust-root',
    message: "Public key of the license's issuer, or the key file",
    help: "This host does not trust the issuer of the license yet. To see the issuer's key, run 'sudo cat /etc/arctic/trust-roots/*.pub' on a member.",
    fallback: 'root.pub',
    check: (text) => check(world, path, rootOf(text)).fault,
  });
  return { kind: 'file', path, rootFile: rootOf(answer) };
}

async function askFile(world: World, asker: Asker): Promise<string> {
  const check = (text: string) => fileFault(world, pathOf(text));
  return pathOf(
    await asker.text({ flag: 'license-file', message: 'License file', fallback: 'license.json', check }),
  );
}

/** A pasted license is kept in the configuration directory. */
async function askPasted(world: World, asker: Asker): Promise<string> {
  const path = keptLicense(world.settings.configDir);
  await asker.paste({
    flag: 'license-file',
    message: 'Paste the license, then an empty line:',
    document: true,
    check(text) {
      mkdirSync(world.settings.configDir, { recursive: true, mode: 0o700 });
      writePrivateFile(path, `${text}\n`, { replace: true });
      return fileFault(world, path)?.replace(`${path} is`, 'This is');
    },
  });
  return path;
}

const helpFor = (joining: Joining | null): string =>
  joining === null
    ? 'All hosts of a cluster share one license. You can issue the license yourself. Setup then creates a signing key, called the root key.'
    : 'Only an invitation includes the license. ' +
      "This host needs the cluster's license. To see the license, run 'sudo cat " +
      "/etc/arctic/license.json' on the first host.";

/** A host that joins is not offered a new license: no member would trust it. */
export async function askLicense(
  world: World,
  asker: Asker,
  joining: Joining | null,
): Promise<LicenseAnswer> {
  const kind = await asker.choose({
    flag: 'license-file',
    message: 'License',
    help: helpFor(joining),
    choices: [
      ...(joining === null ? [{ name: 'issue a new license here', value: 'issue' }] : []),
      { name: 'paste a license', value: 'paste' },
      { name: 'a license file on this host', value: 'file' },
    ],
  });
  if (kind !== 'issue')
    return withRoot(world, asker, await (kind === 'file' ? askFile : askPasted)(world, asker));
  const customer = await asker.text({
    flag: 'customer',
    message: 'Customer id',
    help: 'A short name for your organization, without spaces, such as acme.',
    fallback: 'self',
    check: customerFault,
  });
  return issuedHere(world, customer);
}

function invited(welcome: Welcome): LicenseAnswer {
  try {
    return { kind: 'invited', until: welcomedLicense(welcome).license.expires_at.slice(0, 10) };
  } catch (error) {
    throw usageFailure(`the license of ${welcome.name} is not usable: ${toFailure(error).message}`);
  }
}

/** A host that has been bootstrapped needs one only to start over, if the cluster that it joins refuses its own. */
export async function findLicense(
  world: World,
  joining: Joining | null,
  saved: LicenseAnswer | undefined,
): Promise<LicenseAnswer | undefined> {
  const { asker, standing, input } = world;
  const welcome = joining?.welcome;
  if (standing !== undefined) {
    if (joining === null || standing.others !== 0) return undefined;
    if (welcome !== undefined) return invited(welcome);
    return input.text('license-file') === undefined ? undefined : flagged(world);
  }
  const given = flagged(world);
  const flag = input.text('customer') === undefined ? 'license-file' : 'customer';
  if (welcome !== undefined) {
    const brought = invited(welcome);
    if (given === undefined || fits(world, given, welcome)) return given ?? brought;
    refuseFlag(
      flag,
      `${welcome.name} would refuse this license. You do not need this flag, because the invitation provides the right license.`,
    );
  }
  if (joining !== null && given?.kind === 'issue' && !existsSync(join(given.directory, 'root.key')))
    refuseFlag(
      flag,
      'no member would trust a new license that is issued on this host. Join with an invitation, or give --license-file.',
    );
  if (given !== undefined) return given;
  if (saved?.kind === 'file' && check(world, saved.path, saved.rootFile).fault === undefined) return saved;
  if (saved?.kind === 'issue' && joining === null) {
    const { maxNodes, maxServices } = issuedHere(world);
    return { ...issuedHere(world), ...saved, maxNodes, maxServices };
  }
  if (joining === null) return issuedOnce(world, 'self');
  if (asker !== undefined) return askLicense(world, asker, joining);
  return missing('a license', '--license-file FILE or --customer ID');
}

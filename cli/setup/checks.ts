import { existsSync } from 'node:fs';
import { isIP } from 'node:net';
import { dirname, join } from 'node:path';
import ipaddr from 'ipaddr.js';
import { isSignedBy, type License, parseLicense, verifyLicense } from '../../src/identity/license.ts';
import { loadTrustRoots, parsePublicRoot, type TrustRoot } from '../../src/identity/trust-roots.ts';
import type { Welcome } from '../../src/identity/welcome.ts';
import { ArcticError } from '../../src/vocabulary/errors.ts';
import { checkNetwork } from '../../src/vocabulary/net/cidr.ts';
import { itemsOf } from '../../src/vocabulary/text/list.ts';
import { systemReason } from '../failure.ts';
import { readBounded } from '../files/bounded-read.ts';
import { parseTyped } from '../parse/address.ts';

/** What is wrong with an answer, in words; undefined when it holds. */
export type Fault = string | undefined;

export const nameFault = (name: string): Fault =>
  name === '' || name.length > 63
    ? 'A name must have 1 to 63 characters.'
    : /\p{Cc}/u.test(name)
      ? 'A name must not contain control characters.'
      : undefined;

export const customerFault = (customer: string): Fault =>
  /^(cust_)?[A-Za-z0-9_-]{1,58}$/.test(customer)
    ? undefined
    : 'A customer id may contain only letters, digits, - and _, e.g. acme.';

export const customerId = (customer: string): string =>
  customer.startsWith('cust_') ? customer : `cust_${customer}`;

export const networksIn = (text: string): readonly string[] => itemsOf(text).filter(Boolean);

export function cidrFault(text: string): Fault {
  const checked = checkNetwork(text);
  return 'cidr' in checked ? undefined : `${checked.fault}.`;
}

/** Whether an address to connect to lies behind a route. */
export function insideFault(text: string, cidrs: string): Fault {
  const address = parseTyped(text);
  if (address === undefined || isIP(address.host) === 0)
    return 'Enter an IP address and a port, such as 192.168.100.10:443.';
  const networks = cidrs.split(',').map((cidr) => ipaddr.parseCIDR(cidr));
  const ip = ipaddr.parse(address.host);
  return networks.some(([network, bits]) => ip.kind() === network.kind() && ip.match(network, bits))
    ? undefined
    : `${address.host} is not in ${cidrs}, so a connection to that address would not go through the service.`;
}

export interface CheckedLicense {
  readonly license: License | undefined;
  readonly fault: Fault;
  /** The key that verifies it, in base64. */
  readonly root: string | undefined;
  /** The public root beside it that verifies it, though it is not trusted on this host yet. */
  readonly rootFile: string | undefined;
  /** The file is a license, but no usable root has signed it. Another root can mend that. */
  readonly lacksRoot?: boolean;
}

export const isRootKey = (text: string): boolean => /^[A-Za-z0-9+/]{43}=$/.test(text);

/** @param root the key in base64, or its file */
export const readRoot = (root: string): TrustRoot => ({
  name: root,
  publicKey: parsePublicRoot(isRootKey(root) ? root : readBounded(root).toString(), root),
});

const keyOf = ({ publicKey }: TrustRoot): string => Buffer.from(publicKey).toString('base64');

/** Undefined when the file holds none. */
export function rootKeyIn(path: string): string | undefined {
  try {
    return keyOf(readRoot(path));
  } catch {
    return undefined;
  }
}

/** The license and the key of the root that has signed it. @throws ArcticError */
function verified(document: unknown, roots: readonly TrustRoot[]): { license: License; root: string } {
  const license = verifyLicense(document, roots);
  const [root = ''] = roots.filter((one) => isSignedBy(license, one)).map(keyOf);
  return { license, root };
}

/** @throws ArcticError */
export const welcomedLicense = ({ license, roots }: Welcome) =>
  verified(license, roots.filter(isRootKey).map(readRoot));

const faultOf = (error: unknown, path: string): string =>
  error instanceof ArcticError ? error.message : `cannot read ${path}: ${systemReason(error)}.`;

/** Reads and verifies a license against the trusted roots, and the root named or lying beside it. */
export function checkLicense(
  path: string,
  trustDirectory: string,
  now: number,
  rootFile?: string,
): CheckedLicense {
  const refuse = (fault: string, lacksRoot = false): CheckedLicense => ({
    license: undefined,
    fault,
    lacksRoot,
    root: undefined,
    rootFile: undefined,
  });
  let document: unknown;
  try {
    document = parseLicense(readBounded(path).toString(), path);
  } catch (error) {
    return refuse(faultOf(error, path));
  }
  try {
    const { license, root } = verified(document, loadTrustRoots(trustDirectory));
    return { license, root, fault: expiredFault(license, now), rootFile: undefined };
  } catch (error) {
    // Only a malformed document has details.
    const lacksRoot = error instanceof ArcticError && error.details.length === 0;
    const beside = rootFile ?? join(dirname(path), 'root.pub');
    if (rootFile === undefined && !existsSync(beside))
      return refuse(faultOf(error, trustDirectory), lacksRoot);
    try {
      const { license, root } = verified(document, [readRoot(beside)]);
      return { license, root, fault: expiredFault(license, now), rootFile: beside };
    } catch (second) {
      return refuse(
        rootFile === undefined ? faultOf(error, trustDirectory) : faultOf(second, beside),
        lacksRoot,
      );
    }
  }
}

const expiredFault = (license: License, now: number): Fault =>
  Date.parse(license.expires_at) > now
    ? undefined
    : `license ${license.license_id} expired on ${license.expires_at.slice(0, 10)}.`;

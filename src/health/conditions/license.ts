import { asFullMember, asRoot } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Condition, Instance } from '../contract.ts';
import type { Facts, LicenseFacts } from '../facts.ts';
import { FREE_A_NODE, LARGER_LICENSE } from '../steps.ts';
import { of } from './of-facts.ts';

const ofLicense = (select: (license: LicenseFacts) => Instance | false) => (facts: Facts) =>
  facts.license ? of('license', (license) => license && select(license))(facts) : undefined;

const RENEW = [asFullMember('Install a new license.', 'arctic license install FILE')];

const inState = (state: string, textOf: (day: string) => string) =>
  ofLicense(
    (license) =>
      license.state === state && {
        text: `license ${license.licenseId} ${textOf(license.expiresAt.slice(0, 10))}.`,
        steps: RENEW,
      },
  );

export const LICENSE_CONDITIONS: readonly Condition[] = [
  {
    code: 'trust-roots-missing',
    severity: 'critical',
    area: 'trust roots',
    summary: 'This host has no trust root. A trust root is the public key that verifies a license.',
    detect: of(
      'trust',
      ({ roots, fault, directory }) =>
        roots === 0 &&
        fault === undefined && {
          text: `${directory} contains no *.pub file, so the agent cannot verify a license.`,
          steps: [
            asRoot(
              "Install the public key of the license's issuer.",
              `install -D -m 0644 root.pub ${shellWord(`${directory}/root.pub`)}`,
            ),
          ],
        },
    ),
  },
  {
    code: 'trust-root-refused',
    severity: 'critical',
    area: 'trust roots',
    summary: 'A trust root is malformed, or has unsafe permissions.',
    detect: of(
      'trust',
      ({ fault }) =>
        fault !== undefined && {
          text: fault,
          steps: [asRoot('Fix or remove that file. The agent does not start until you do.')],
        },
    ),
  },
  {
    code: 'license-missing',
    severity: 'critical',
    area: 'license',
    summary: 'No license is installed.',
    holdsBackReady: true,
    detect: of(
      'license',
      (license) => license === null && { text: 'no license is installed.', steps: RENEW },
    ),
  },
  {
    code: 'license-warning',
    severity: 'warning',
    area: 'license',
    summary: 'The license expires within 30 days.',
    detect: inState('warning', (day) => `expires on ${day}`),
  },
  {
    code: 'license-grace',
    severity: 'warning',
    area: 'license',
    summary: 'The license has expired and is in its grace period. Everything still works.',
    detect: inState(
      'grace',
      (day) => `expired on ${day}. New members and new services are refused from 14 days after that date`,
    ),
  },
  {
    code: 'license-read-only',
    severity: 'critical',
    area: 'license',
    summary: 'The license is past its grace period, so the cluster cannot grow.',
    detect: inState(
      'read_only',
      () => 'is past its grace period. New members and new services are refused. Everything else still works',
    ),
  },
  {
    code: 'license-untrusted',
    severity: 'warning',
    area: 'license',
    summary: 'Another member installed a newer license that this host does not accept.',
    detect: of(
      'untrustedLicense',
      (license, { trust }) =>
        license && {
          text:
            `license ${license.licenseId}, issued on ${license.issuedAt.slice(0, 10)} and installed by ` +
            `${license.installedBy.join(', ')}, ${license.otherCustomer === null ? 'is not signed by a trust root of this host' : `belongs to another customer, ${license.otherCustomer}`}. ` +
            `This host keeps using ${license.inForce}.`,
          steps: [
            ...(license.otherCustomer === null
              ? [
                  asRoot(
                    `If you trust the issuer, copy its root.pub to ${trust?.directory ?? 'trust-roots/'}. The agent loads the key within seconds.`,
                  ),
                ]
              : []),
            asFullMember(
              'If you did not expect this license, remove the peer that installed it.',
              'arctic peers delete PEER',
            ),
          ],
        },
    ),
  },
  {
    code: 'license-nodes-used',
    severity: 'info',
    area: 'license',
    summary: 'The cluster has as many members as its license allows.',
    symptoms: ['Node limit exceeded'],
    detect: ofLicense(
      ({ nodes, maxNodes }) =>
        nodes >= maxNodes && {
          text: `${nodes} of ${maxNodes} licensed nodes are in use. Adding a peer fails with 'node limit exceeded'.`,
          steps: FREE_A_NODE,
        },
    ),
  },
  {
    code: 'license-services-used',
    severity: 'info',
    area: 'license',
    summary: 'The cluster has as many services as its license allows.',
    detect: ofLicense(
      ({ services, maxServices }) =>
        services >= maxServices && {
          text: `${services} of ${maxServices} licensed services are in use, so you cannot add another one.`,
          steps: [
            asFullMember('Delete a service that you no longer use.', 'arctic services delete SERVICE'),
            LARGER_LICENSE,
          ],
        },
    ),
  },
];

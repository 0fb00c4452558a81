import type { Condition, Instance } from '../contract.ts';
import type { Facts, LicenseFacts } from '../facts.ts';

const inState =
  (state: string, instance: (license: LicenseFacts) => Instance) =>
  ({ license }: Facts) =>
    license ? (license.state === state ? [instance(license)] : []) : undefined;

const RENEW = "Install a new license: 'arctic license install FILE'.";

export const LICENSE_CONDITIONS: readonly Condition[] = [
  {
    code: 'trust-roots-missing',
    severity: 'critical',
    area: 'trust roots',
    summary: 'No license root is trusted on this host.',
    symptoms: [],
    dependsOn: ['trust-root-refused'],
    detect: ({ trust }) =>
      trust &&
      (trust.roots > 0 || trust.fault !== undefined
        ? []
        : [
            {
              text: `${trust.directory} holds no *.pub, so no license can be verified.`,
              remedy: `Copy the root.pub of the issuer there: 'install -D -m 0644 root.pub ${trust.directory}/root.pub'.`,
            },
          ]),
  },
  {
    code: 'trust-root-refused',
    severity: 'critical',
    area: 'trust roots',
    summary: 'A license root is refused.',
    symptoms: [],
    dependsOn: [],
    detect: ({ trust }) =>
      trust &&
      (trust.fault === undefined
        ? []
        : [{ text: trust.fault, remedy: 'Correct the trust root; the agent does not start until then.' }]),
  },
  {
    code: 'license-missing',
    severity: 'critical',
    area: 'license',
    summary: 'No license is installed.',
    symptoms: [],
    dependsOn: ['not-bootstrapped', 'agent-silent'],
    holdsBackReady: true,
    detect: ({ license }) =>
      license === undefined
        ? undefined
        : license === null
          ? [{ text: 'no license is installed.', remedy: RENEW }]
          : [],
  },
  {
    code: 'license-warning',
    severity: 'warning',
    area: 'license',
    summary: 'The license ends within 30 days.',
    symptoms: [],
    dependsOn: [],
    detect: inState('warning', (license) => ({
      text: `license ${license.licenseId} ends on ${license.expiresAt.slice(0, 10)}.`,
      remedy: RENEW,
    })),
  },
  {
    code: 'license-grace',
    severity: 'warning',
    area: 'license',
    summary: 'The license has expired; everything still works.',
    symptoms: [],
    dependsOn: [],
    detect: inState('grace', (license) => ({
      text: `license ${license.licenseId} expired on ${license.expiresAt.slice(0, 10)}; writes are refused 14 days after that.`,
      remedy: RENEW,
    })),
  },
  {
    code: 'license-read-only',
    severity: 'critical',
    area: 'license',
    summary: 'The license is past its grace period; changes are refused.',
    symptoms: [],
    dependsOn: [],
    detect: inState('read_only', (license) => ({
      text: `license ${license.licenseId} is past its grace period: changes are refused, traffic still flows.`,
      remedy: RENEW,
    })),
  },
  {
    code: 'license-suspended',
    severity: 'critical',
    area: 'license',
    summary: 'The license is suspended; services are stopped.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    holdsBackReady: true,
    detect: inState('suspended', (license) => ({
      text: `license ${license.licenseId} is suspended: services are stopped. Their traffic goes directly, not encrypted, unless on_failure is reject.`,
      remedy: RENEW,
    })),
  },
  {
    code: 'license-untrusted',
    severity: 'warning',
    area: 'license',
    summary: 'A newer license is not accepted on this host.',
    symptoms: [],
    dependsOn: ['trust-roots-missing', 'trust-root-refused'],
    detect: ({ untrustedLicense: license, trust }) =>
      license === undefined
        ? undefined
        : license === null
          ? []
          : [
              {
                text:
                  `license ${license.licenseId}, issued on ${license.issuedAt.slice(0, 10)} and installed by ` +
                  `${license.installedBy.join(', ')}, ${license.otherCustomer === null ? 'is signed by no trust root of this host' : `belongs to another customer, ${license.otherCustomer}`}; ` +
                  `${license.inForce} stays in force here.`,
                remedy:
                  (license.otherCustomer === null
                    ? `If you trust its issuer, copy that root.pub to ${trust?.directory ?? 'trust-roots/'} on this host; it takes effect within seconds. `
                    : '') +
                  "If the license is unexpected, remove the peer that installed it: 'arctic peers delete PEER_ID --yes'.",
              },
            ],
  },
  {
    code: 'license-nodes-used',
    severity: 'info',
    area: 'license',
    summary: 'The cluster is at the node limit of its license.',
    symptoms: ['Node limit exceeded'],
    dependsOn: ['peer-set-aside'],
    detect: ({ license }) =>
      !license
        ? undefined
        : license.nodes < license.maxNodes
          ? []
          : [
              {
                text: `${license.nodes} of ${license.maxNodes} nodes are in use; another peer gets 'node limit exceeded'.`,
                remedy:
                  "Remove peers that are not used ('arctic peers delete PEER_ID --yes'), or install a license with a higher limit.",
              },
            ],
  },
  {
    code: 'license-services-used',
    severity: 'info',
    area: 'license',
    summary: 'The cluster is at the service limit of its license.',
    symptoms: [],
    dependsOn: [],
    detect: ({ license }) =>
      !license
        ? undefined
        : license.services < license.maxServices
          ? []
          : [
              {
                text: `${license.services} of ${license.maxServices} services are in use; another one is refused.`,
                remedy: 'Delete a service that is not used, or install a license with a higher limit.',
              },
            ],
  },
];

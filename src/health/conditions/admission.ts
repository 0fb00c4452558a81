import type { Condition } from '../contract.ts';

export const ADMISSION_CONDITIONS: readonly Condition[] = [
  {
    code: 'cluster-open',
    severity: 'info',
    area: 'license',
    summary: 'Any host that has the license can join the cluster.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ admission }) =>
      admission &&
      (admission.closed
        ? []
        : [
            {
              text: 'any host that has the license and reaches a member can join; audit exports and backups contain the license.',
              remedy: "Run 'arctic cluster close' to require invitations.",
            },
          ]),
  },
  {
    code: 'peer-ignores-invitations',
    severity: 'warning',
    area: 'peers',
    summary: 'A member of a closed cluster is too old to require invitations.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ admission }) =>
      admission &&
      (admission.closed ? admission.tooOld : []).map((name) => ({
        subject: name,
        text: `the cluster requires invitations, but the older agent of ${name} admits any host that has the license.`,
        remedy: `Run 'arctic agent upgrade' on ${name}.`,
      })),
  },
];

import { asFullMember } from '../../../events/remedy.ts';
import type { Condition } from '../contract.ts';
import { of } from './of-facts.ts';

export const ADMISSION_CONDITIONS: readonly Condition[] = [
  {
    code: 'cluster-open',
    severity: 'info',
    area: 'license',
    summary: 'The cluster does not require invitations, so any host that has the license can join.',
    detect: of(
      'admission',
      ({ closed }) =>
        !closed && {
          text: 'any host that has the license file and can reach a member can join this cluster. Audit exports and backups contain the license.',
          steps: [asFullMember('Require invitations.', 'arctic cluster close')],
        },
    ),
  },
];

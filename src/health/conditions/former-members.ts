/** The conditions about the history of a member that was removed or has left. */
import { asFullMember, asOperator, on, step } from '../../../events/remedy.ts';
import type { Condition } from '../contract.ts';
import { upgradeOn } from '../steps.ts';
import { of } from './of-facts.ts';

/** Dropped changes stay dropped, so their condition ends by itself. */
const NOTICE_MS = 7 * 86_400_000;

export const FORMER_MEMBER_CONDITIONS: readonly Condition[] = [
  {
    code: 'removal-disputed',
    severity: 'critical',
    area: 'peers',
    summary: "This host and a peer disagree about which of a removed member's changes are valid.",
    symptoms: ['Applied state does not match the database'],
    dependsOn: ['left-cluster'],
    detect: ({ formerMembers }) =>
      formerMembers?.all.flatMap(({ id, name, olderAgents, disputedBy }) => [
        ...olderAgents.map((peer) => ({
          subject: `${peer} about ${name}`,
          text:
            `peer ${peer} runs an agent older than 1.9, and disagrees with this host about which changes of ` +
            `the former member ${name} are valid. The two hosts may have different configurations, and ` +
            `revoked credentials may still work on ${peer}.`,
          steps: [upgradeOn(peer)],
        })),
        ...disputedBy.map((peer) => ({
          subject: `${peer} about ${name}`,
          text: `peer ${peer} has not accepted the removal of ${name}, and still applies changes from ${name}. This happens when two members remove each other.`,
          steps: [
            on(
              `a full member that ${peer} still lists`,
              asFullMember(`Remove ${name} again.`, `arctic peers delete ${id}`),
            ),
            step(
              `If ${name} is compromised, also replace ${peer}. An attacker on ${name} could have changed anything on ${peer}.`,
            ),
          ],
        })),
      ]),
  },
  {
    code: 'former-member-changes-ignored',
    severity: 'warning',
    area: 'peers',
    summary:
      'This host accepted changes from a member that had already been removed, and has now undone them.',
    dependsOn: ['left-cluster'],
    detect: ({ formerMembers, now }) =>
      formerMembers?.all
        .filter(({ ignored, ignoredAt }) => ignored > 0 && now - ignoredAt < NOTICE_MS)
        .map(({ id, name, ignored }) => ({
          subject: name,
          text:
            `this host accepted ${ignored === 1 ? '1 event' : `${ignored} events`} from ${name} before it ` +
            `learned that ${name} was removed. These changes are now undone, even if they removed a peer or ` +
            'revoked a credential.',
          steps: [
            asOperator(
              'Review the undone changes, and repeat the ones that you still want.',
              `arctic events list --origin ${id}`,
            ),
            step('This warning clears after 7 days.'),
          ],
        })),
  },
  {
    code: 'removal-not-final',
    severity: 'info',
    area: 'peers',
    summary:
      'A full member runs a version older than 1.9. Those versions still trust the key of a member that was removed.',
    dependsOn: ['left-cluster'],
    detect: of(
      'formerMembers',
      ({ all, olderFullMembers: older }) =>
        older.length > 0 &&
        all.some(({ wasFull }) => wasFull) && {
          text:
            `the agents on ${older.join(', ')} are older than 1.9. Anyone who has the key of a removed ` +
            "full member can make those agents undo that member's earlier changes.",
          steps: [upgradeOn(older.join(', '))],
        },
    ),
  },
];

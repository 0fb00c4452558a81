/** The conditions about the history of a member that was removed or has left. */
import type { Condition } from '../contract.ts';

/** Dropped changes stay dropped, so their condition ends by itself. */
const NOTICE_MS = 7 * 86_400_000;

export const FORMER_MEMBER_CONDITIONS: readonly Condition[] = [
  {
    code: 'removal-disputed',
    severity: 'critical',
    area: 'peers',
    summary: 'A member counts other events of a former member than this host.',
    symptoms: ['Applied state does not match the database'],
    dependsOn: ['left-cluster'],
    detect: ({ formerMembers }) =>
      formerMembers?.all.flatMap(({ id, name, olderAgents, disputedBy }) => [
        ...olderAgents.map((peer) => ({
          subject: `${peer} about ${name}`,
          text: `peer ${peer} runs an agent before 1.9, which counts other events of the former member ${name} than this host. Its configuration may differ, and revoked rights may work there.`,
          remedy: `Upgrade the agent on ${peer}.`,
        })),
        ...disputedBy.map((peer) => ({
          subject: `${peer} about ${name}`,
          text: `peer ${peer} has not accepted the removal of ${name}, and counts later events of it. ${name} may have removed the author of its own removal there.`,
          remedy:
            `Run 'arctic peers delete ${id}' on a full member that ${peer} still lists as a member. ` +
            `If ${name} is hostile, it has had every right on ${peer}: replace that host too.`,
        })),
      ]),
  },
  {
    code: 'former-member-changes-ignored',
    severity: 'warning',
    area: 'peers',
    summary: 'This host had accepted changes from a member that was already removed.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ formerMembers, now }) =>
      formerMembers?.all
        .filter(({ ignored, ignoredAt }) => ignored > 0 && now - ignoredAt < NOTICE_MS)
        .map(({ id, name, ignored }) => ({
          subject: name,
          text: `this host had accepted ${ignored === 1 ? '1 event' : `${ignored} events`} from ${name} before it learned of the removal of ${name}. They no longer count, and neither do removals or revocations among them.`,
          remedy: `See 'arctic events list --origin ${id}', and repeat the changes that you want. This finding ends after 7 days.`,
        })),
  },
  {
    code: 'removal-not-final',
    severity: 'info',
    area: 'peers',
    summary: 'A full member runs an agent that still trusts the signature of a former member.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ formerMembers }) =>
      formerMembers &&
      (formerMembers.olderFullMembers.length === 0 || !formerMembers.all.some(({ wasFull }) => wasFull)
        ? []
        : [
            {
              text: `the key of a former full member can still undo its past changes on ${formerMembers.olderFullMembers.join(', ')}.`,
              remedy: 'Upgrade those agents to 1.9 or later.',
            },
          ]),
  },
];

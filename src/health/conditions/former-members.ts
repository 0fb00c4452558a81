/** The conditions about the history of a member that was removed or has left. */
import { asFullMember, asOperator, asRoot, on, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Condition } from '../contract.ts';
import { about } from './of-facts.ts';

/** Dropped changes stay dropped, so their condition ends by itself. */
const NOTICE_MS = 7 * 86_400_000;

/** A peer accepts nothing from a member that it has removed. Without a third full member, it can only join again. */
const joinAgain = (peer: string, when: string) => [
  on(peer, asRoot(`${when}, uninstall the agent and delete its data.`, 'arctic agent uninstall --purge')),
  asFullMember(
    `Then invite ${peer} again. It gets its services back.`,
    `arctic peers invite --replace ${shellWord(peer)}`,
  ),
];

export const FORMER_MEMBER_CONDITIONS: readonly Condition[] = [
  {
    code: 'removal-disputed',
    severity: 'critical',
    area: 'peers',
    summary: "This host and a peer disagree about which of a removed member's changes are valid.",
    symptoms: ['Applied state does not match the database'],
    detect: ({ formerMembers, ownRole }) =>
      formerMembers?.all.flatMap(({ id, name, disputedBy }) =>
        disputedBy.map((peer) => ({
          subject: `${peer} about ${name}`,
          text: `peer ${peer} has not accepted the removal of ${name}, and still applies changes from ${name}. This happens when two members remove each other.`,
          steps:
            ownRole !== undefined && ownRole.otherFull.length + Number(!ownRole.isLimited) < 2
              ? joinAgain(peer, `To keep ${name} out of the cluster`)
              : [
                  on(
                    `a full member that ${peer} still lists`,
                    asFullMember(`Remove ${name} again.`, `arctic peers delete ${id}`),
                  ),
                  ...joinAgain(peer, `If ${peer} lists no such member, or ${name} is compromised`),
                ],
        })),
      ),
  },
  {
    code: 'removal-not-received',
    severity: 'info',
    area: 'peers',
    summary:
      'A peer has been unreachable since before a full member was removed, so it may still trust that member.',
    detect: ({ formerMembers }) =>
      formerMembers?.all.flatMap(({ name, missedBy }) =>
        missedBy.map((peer) => ({
          subject: `${peer} about ${name}`,
          text: `peer ${peer} may have missed the removal of ${name}. If ${name} has removed the other full members there, ${peer} does not reconnect.`,
          steps: [
            on(peer, asOperator('List the members.', 'arctic peers list')),
            ...joinAgain(peer, `If ${name} is the only full member there`),
          ],
        })),
      ),
  },
  {
    code: 'former-member-changes-ignored',
    severity: 'warning',
    area: 'peers',
    summary:
      'This host accepted changes from a member that had already been removed, and has now undone them.',
    detect: ({ formerMembers, now }) =>
      formerMembers?.all
        .filter(({ ignored, ignoredAt }) => ignored > 0 && now - ignoredAt < NOTICE_MS)
        .map(({ id, name, ignored }) => ({
          ...about('peer', { id, name }),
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
];

import { asFullMember, asOperator, asRoot, on } from '../../vocabulary/remedy.ts';
import type { Condition } from '../contract.ts';
import { about, of } from './of-facts.ts';

/** Of a limited member's events; a change of address takes two. */
const FEW_LEFT = 500;

const BACK_UP = asRoot(
  'Make a backup, and keep it offline. Even an old backup is enough to restore this host.',
  'arctic backup FILE',
);

const listEvents = (id: string) => asOperator('Review its events.', `arctic events list --origin ${id}`);

export const ROLE_CONDITIONS: readonly Condition[] = [
  {
    code: 'events-refused',
    severity: 'warning',
    area: 'peers',
    summary: 'A limited member tried to make changes that its role does not allow.',
    detect: ({ roles }) =>
      roles?.limited.flatMap(({ id, name, refused }) =>
        refused === null
          ? []
          : {
              ...about('peer', { id, name }),
              text: `the limited member ${name} signed ${refused.count} ${refused.count === 1 ? 'event' : 'events'} that its role does not allow (the newest is ${refused.lastType}). Such events have no effect.`,
              steps: [
                listEvents(id),
                asFullMember(
                  'If the host was stolen or tampered with, remove it.',
                  `arctic peers delete ${id}`,
                ),
                asFullMember(
                  "If the host made these changes before it learned that it is a limited member, make the changes again on a full member. To clear this warning, set the host's role again.",
                  `arctic peers update ${id} --role limited`,
                ),
              ],
            },
      ),
  },
  {
    code: 'log-share-low',
    severity: 'warning',
    area: 'peers',
    summary:
      'A limited member may write only a fixed number of events to the log, and this member has almost reached that quota.',
    detect: ({ roles }) =>
      roles?.limited
        .filter(({ eventsLeft }) => eventsLeft < FEW_LEFT)
        .map(({ id, name, eventsLeft }) => ({
          ...about('peer', { id, name }),
          text:
            `the limited member ${name} has only ${eventsLeft} events left in its quota. When the quota is ` +
            'used up, the member can no longer tell the cluster about changes to its address.',
          steps: [
            listEvents(id),
            asFullMember('Renew its quota.', `arctic peers update ${id} --role limited`),
          ],
        })),
  },
  {
    code: 'service-any-source',
    severity: 'warning',
    area: 'services',
    summary:
      'A limited member can spoof any source address, because one of its services uses --fully-transparent and has a route without a source network.',
    detect: ({ roles }) =>
      roles?.anySource.map(({ service, id, route, member }) => ({
        ...about('service', { id, name: service }),
        text: `route ${route} of the transparent service ${service} has no source network, so the limited member ${member} can spoof any source address to the servers.`,
        steps: [
          asFullMember(
            "Restrict the route to the clients' network.",
            `arctic routes update ${route} --service ${id} --source-cidr CIDR`,
          ),
        ],
      })),
  },
  {
    code: 'one-full-member',
    severity: 'info',
    area: 'peers',
    summary: 'The cluster has limited members and only one full member.',
    detect: of(
      'roles',
      ({ limited, full: [only, second] }, { ownRole }) =>
        limited.length > 0 &&
        only !== undefined &&
        second === undefined && {
          text: `${only} is the only full member. While it is down, nobody can change the cluster.`,
          steps: [
            ownRole?.isLimited ? on(only, BACK_UP) : BACK_UP,
            asFullMember(
              'Or make a second host a full member. Choose a host in a secure location.',
              'arctic peers update PEER --role full',
            ),
          ],
        },
    ),
  },
  {
    code: 'no-backup',
    severity: 'warning',
    area: 'peers',
    summary: 'The only full member has no backup.',
    detect: ({ ownRole, hasBackup }) => {
      if (ownRole === undefined || hasBackup === undefined) return undefined;
      if (hasBackup || ownRole.isLimited || ownRole.otherFull.length > 0) return [];
      return [
        {
          severity: ownRole.otherLimited.length > 0 ? 'warning' : 'info',
          text: 'this host is the only full member, and has no recorded backup. If you lose this host, you must set up every branch again.',
          steps: [BACK_UP],
        },
      ];
    },
  },
];

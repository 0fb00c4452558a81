import type { Condition } from '../contract.ts';

/** Of a limited member's events; a change of address takes two. */
const FEW_LEFT = 500;

export const ROLE_CONDITIONS: readonly Condition[] = [
  {
    code: 'events-refused',
    severity: 'warning',
    area: 'peers',
    summary: 'A limited member signed events that its role does not allow.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ roles }) =>
      roles?.limited.flatMap(({ id, name, refused }) =>
        refused === null
          ? []
          : {
              subject: name,
              text: `the limited member ${name} signed ${refused.count} ${refused.count === 1 ? 'event' : 'events'} that its role does not allow (the newest is ${refused.lastType}). Such events have no effect.`,
              remedy:
                `See 'arctic events list --origin ${id}'. If the host was stolen or altered, run 'arctic peers delete ${id}'. ` +
                `If the host made these changes before it learned its role, repeat them on a full member and run 'arctic peers update ${id} --role limited'.`,
            },
      ),
  },
  {
    code: 'log-share-low',
    severity: 'warning',
    area: 'peers',
    summary: 'A limited member has nearly used up its share of the log.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ roles }) =>
      roles?.limited
        .filter(({ eventsLeft }) => eventsLeft < FEW_LEFT)
        .map(({ id, name, eventsLeft }) => ({
          subject: name,
          text: `members store only ${eventsLeft} more events of the limited member ${name}; it then cannot announce a new address.`,
          remedy: `See 'arctic events list --origin ${id}'. To renew its share, run on a full member: arctic peers update ${id} --role limited`,
        })),
  },
  {
    code: 'service-any-source',
    severity: 'warning',
    area: 'services',
    summary: 'A limited member can use any source address in a transparent service.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ roles }) =>
      roles?.anySource.map(({ service, id, route, member }) => ({
        subject: service,
        text: `route ${route} of the transparent service ${service} names no source, so the limited member ${member} can appear to its servers as any host.`,
        remedy: `Name the clients' network, on a full member: arctic routes update ${route} --service ${id} --source-cidr NETWORK`,
      })),
  },
  {
    code: 'one-full-member',
    severity: 'info',
    area: 'peers',
    summary: 'The cluster has limited members and only one full member.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ roles }) =>
      roles &&
      (roles.limited.length > 0 && roles.full.length === 1
        ? [
            {
              text: `${roles.full[0]} is the only full member; while it is down or lost, nobody can change the cluster.`,
              remedy:
                "Keep a backup of it ('arctic backup FILE'), or make another secure host a full member: arctic peers update NAME --role full",
            },
          ]
        : []),
  },
  {
    code: 'no-backup',
    severity: 'warning',
    area: 'peers',
    summary: 'The only full member has no backup.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ ownRole, hasBackup }) => {
      if (ownRole === undefined || hasBackup === undefined) return undefined;
      if (hasBackup || ownRole.isLimited || ownRole.otherFull.length > 0) return [];
      return [
        {
          severity: ownRole.otherLimited.length > 0 ? 'warning' : 'info',
          text: 'this host is the only full member, and no backup of it is recorded; if it is lost, every branch has to be set up again.',
          remedy:
            "Run 'arctic backup FILE', and keep the file offline. One backup is enough, however old it gets.",
        },
      ];
    },
  },
  {
    code: 'peer-ignores-locks',
    severity: 'warning',
    area: 'peers',
    summary: 'A full member is too old to enforce the locks of services.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ roles }) =>
      roles?.ignoringLocks?.map((name) => ({
        subject: name,
        text: `the older agent of ${name} knows no locks, and would change a locked service for its site.`,
        remedy: `Run 'arctic agent upgrade' on ${name}.`,
      })),
  },
  {
    code: 'peer-ignores-roles',
    severity: 'critical',
    area: 'peers',
    summary: 'A full member is too old to enforce the limits of other members.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ roles }) =>
      roles?.tooOld.map((name) => ({
        subject: name,
        text: `the older agent of ${name} knows no roles, and obeys limited members like full ones.`,
        remedy: `Run 'arctic agent upgrade' on ${name}.`,
      })),
  },
];

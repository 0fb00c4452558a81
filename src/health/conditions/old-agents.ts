/** Members whose agents are too old for a feature that the cluster uses. The fix is always an upgrade. */

import { step } from '../../vocabulary/remedy.ts';
import type { Condition } from '../contract.ts';
import type { Facts } from '../facts.ts';
import { upgradeOn } from '../steps.ts';
import { aboutNamed } from './of-facts.ts';

const tooOld = (namesOf: (facts: Facts) => readonly string[] | undefined, effect: string) => ({
  area: 'peers' as const,
  detect: (facts: Facts) =>
    namesOf(facts)?.map((name) => ({
      ...aboutNamed('peer', name, facts),
      text: `the agent on ${name} is too old to ${effect}.`,
      steps: [upgradeOn(name)],
    })),
});

export const OLD_AGENT_CONDITIONS: readonly Condition[] = [
  {
    code: 'peer-ignores-locks',
    severity: 'warning',
    summary:
      'A full member runs a version that is too old to stop limited members from changing locked services.',
    ...tooOld(
      ({ roles }) => roles?.ignoringLocks,
      'enforce service locks, so it lets a limited member change a locked service',
    ),
  },
  {
    code: 'peer-ignores-roles',
    severity: 'critical',
    summary: 'A full member runs a version that is too old to enforce the restrictions on limited members.',
    ...tooOld(({ roles }) => roles?.tooOld, 'enforce roles, so it treats limited members as full members'),
  },
  {
    code: 'peer-ignores-access-rules',
    severity: 'critical',
    summary: "A service's entry or exit runs a version that is too old to enforce the access rules.",
    ...tooOld(({ access }) => access?.tooOld, 'enforce the access rules, so denied traffic can pass it'),
  },
  {
    code: 'peer-ignores-routes',
    severity: 'critical',
    area: 'services',
    summary:
      "A service's entry or exit runs a version that does not support routes that name a site, or that filter by protocol, port or excluded network.",
    detect: (facts) =>
      facts.ignoredRoutes?.map(({ peer, routes }) => ({
        ...aboutNamed('peer', peer, facts),
        text:
          `the agent on ${peer} is too old for the routes ${routes}, and ignores them. If that peer is the ` +
          'entry, the traffic of these routes is sent unencrypted. If it is the exit, the traffic is ' +
          'refused.',
        steps: [
          upgradeOn(peer),
          step('Or remove the sites, protocol, ports and exceptions from these routes.'),
        ],
      })),
  },
];

import { asFullMember, type Step, step } from '../../vocabulary/remedy.ts';
import type { Condition } from '../contract.ts';
import type { HubGap } from '../facts.ts';
import { aboutNamed } from './of-facts.ts';

export const addHubRoute = ({ onwardId, priority, source, network }: HubGap): Step =>
  asFullMember(
    `Add the missing route from ${source} to ${network}.`,
    `arctic routes add --service ${onwardId} --priority ${priority} --source-cidr ${source} --dest-cidr ${network}`,
  );

const ON_PURPOSE = step('If you left the route out on purpose, no action is needed.');

/** Routes may be narrow on purpose, so these conditions are notes. */
export const ROUTE_GAP_CONDITIONS: readonly Condition[] = [
  {
    code: 'service-reverse-incomplete',
    severity: 'info',
    area: 'services',
    summary: 'A peer has a client network to which the reverse service has no route.',
    symptoms: ['Traffic is not being routed', 'Traffic goes past a service'],
    detect: (facts) =>
      facts.routeGaps?.reverse.map(({ serviceId, reverse, peer, networks }) => ({
        ...aboutNamed('service', reverse, facts),
        text: `service ${reverse} has no route to ${networks.join(', ')} at ${peer}. Connections to those addresses are not carried, and may leave unencrypted.`,
        steps: [asFullMember('Add the missing routes.', `arctic services reverse ${serviceId}`), ON_PURPOSE],
      })),
  },
  {
    code: 'service-hub-route-missing',
    severity: 'info',
    area: 'services',
    summary:
      "A branch sends traffic for another branch to this hub, but the hub's routes to that branch match only other sources.",
    symptoms: ['Traffic is not being routed'],
    detect: (facts) =>
      facts.routeGaps?.hub.map((gap) => ({
        ...aboutNamed('service', gap.service, facts),
        text: `service ${gap.service} brings traffic from ${gap.source} for ${gap.network}, but this host does not forward it to ${gap.peer}. Its routes to that network match only other sources.`,
        steps: [addHubRoute(gap), ON_PURPOSE],
      })),
  },
];

import type { Outcome } from '../../../events/deviation.ts';
import { HEADLINES, measureText } from '../../../events/text/deviation-text.ts';
import type { Condition, Instance } from '../contract.ts';
import type { DeviationFacts } from '../facts.ts';

const ofOutcome = (
  outcome: Outcome,
  advise: (deviation: DeviationFacts) => Pick<Instance, 'remedy' | 'severity'>,
): Pick<Condition, 'area' | 'dependsOn' | 'detect'> => ({
  area: 'services',
  dependsOn: [],
  detect: ({ deviations }) =>
    deviations
      ?.filter((one) => one.outcome === outcome)
      .map((deviation) => ({
        subject: deviation.name,
        text: `service ${deviation.name}: ${HEADLINES[outcome]}: ${measureText(deviation)}.`,
        ...advise(deviation),
        deviation,
      })),
});

const lookAtRules = ({ suspect }: DeviationFacts, wanted: string): string =>
  suspect === null
    ? `Look in 'nft list ruleset' and 'ip rule' on this host for a rule of another program that ${wanted}.`
    : "Change the suspected rule so that it does not match this traffic. 'arctic drift' shows when the fault began.";

const OF_THE_GUARD =
  ' The guard of reject also drops redirected, untracked and signed traffic, and traffic to a network whose port is down.';

const OF_KEEP_SOURCE = " With keep_source the exit also drops a source outside the entry's client networks.";

/** Traffic that this host has counted on another way than intended. */
export const TRAFFIC_CONDITIONS: readonly Condition[] = [
  {
    code: 'traffic-unencrypted',
    severity: 'critical',
    summary: 'Packets that a service should carry leave this host unencrypted.',
    symptoms: ['Traffic goes past a service', 'Traffic is not being routed'],
    ...ofOutcome('unencrypted', (one) => ({
      remedy: lookAtRules(one, 'marks, translates or routes this traffic'),
    })),
  },
  {
    code: 'traffic-dropped',
    // The operator may block this traffic on purpose.
    severity: 'warning',
    summary:
      'This host drops traffic of a service before it reaches an engine, or after it leaves the tunnel.',
    symptoms: ['Traffic is not being routed'],
    ...ofOutcome('dropped', (one) => ({
      remedy: `${lookAtRules(one, 'drops this traffic')}${one.onFailure === 'reject' && one.suspect === null ? OF_THE_GUARD : ''}${one.keepsSource && one.suspect === null ? OF_KEEP_SOURCE : ''} If the block is intended, no action is needed.`,
    })),
  },
  {
    code: 'traffic-failed',
    severity: 'warning',
    summary: 'Carried connections do not open, or are reset.',
    symptoms: ['Traffic is not being routed'],
    ...ofOutcome('failed', ({ service_id }) => ({
      remedy: `'arctic history ${service_id}' shows the outages and crashes of both ends. If dials fail, check the exit's routes and firewall.`,
    })),
  },
  {
    code: 'traffic-lingering',
    severity: 'info',
    summary: 'Connections that began before their route existed, or during a bypass, are still unencrypted.',
    symptoms: ['Traffic goes past a service'],
    ...ofOutcome('lingering', ({ service_id }) => ({
      remedy: `They stay direct until they end. To stop them: 'arctic services update ${service_id} --on-failure reject'.`,
    })),
  },
  {
    code: 'traffic-exempt',
    severity: 'info',
    summary: 'Redirected, untracked or signed connections on a route go directly and unencrypted.',
    symptoms: ['Traffic goes past a service'],
    ...ofOutcome('exempt', () => ({
      remedy:
        'The agent does not carry connections that are redirected by NAT, untracked (notrack), or signed (TCP-MD5, TCP-AO). Exclude them from the route, or change the rule.',
    })),
  },
  {
    code: 'traffic-far-side',
    severity: 'warning',
    summary:
      'No service carries the connections that the far site begins. This is a warning only if on_failure is reject.',
    symptoms: ['Traffic goes past a service'],
    ...ofOutcome('far_side', ({ service_id, onFailure }) => ({
      remedy: `'arctic services reverse ${service_id}' makes the service for that direction.`,
      ...(onFailure === 'direct' && { severity: 'info' }),
    })),
  },
];

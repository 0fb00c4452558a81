import type { Outcome } from '../../../events/deviation.ts';
import { asFullMember, asOperator, asRoot, on, type Step, step } from '../../../events/remedy.ts';
import { deviationText } from '../../../events/text/deviation-text.ts';
import type { Condition, Instance } from '../contract.ts';
import type { DeviationFacts, Facts } from '../facts.ts';
import { changeService } from '../steps.ts';

const ofOutcome = (
  outcome: Outcome,
  advise: (deviation: DeviationFacts, facts: Facts) => Pick<Instance, 'steps' | 'severity'>,
): Pick<Condition, 'area' | 'detect'> => ({
  area: 'services',
  detect: (facts) =>
    facts.deviations
      ?.filter((one) => one.outcome === outcome)
      .map((deviation) => ({
        subject: deviation.name,
        text: deviationText(deviation.name, deviation),
        ...advise(deviation, facts),
        deviation,
      })),
});

const lookAtRules = ({ suspect }: DeviationFacts, effect: string): readonly Step[] =>
  suspect === null
    ? [asRoot(`Look for another program's rule that ${effect}.`, 'nft list ruleset; ip rule')]
    : [
        asRoot('Change the suspected rule so that it does not match this traffic.'),
        asOperator('See when the problem began.', 'arctic drift'),
      ];

/** Arctic's own rules may drop the traffic, too. */
const ownDrops = ({ suspect, onFailure, keepsSource }: DeviationFacts): readonly Step[] =>
  [
    onFailure === 'reject' &&
      'With on_failure reject, Arctic itself drops traffic that is redirected by NAT, untracked or signed (TCP-MD5, TCP-AO), and traffic to a network whose interface is down.',
    keepsSource && "With keep_source, the exit also drops sources outside the entry's client networks.",
  ].flatMap((text) => (text && suspect === null ? step(text) : []));

/** Traffic that this host has counted on another way than intended. */
export const TRAFFIC_CONDITIONS: readonly Condition[] = [
  {
    code: 'traffic-unencrypted',
    severity: 'critical',
    summary:
      "Packets that a service should carry leave this host unencrypted, usually because of another program's firewall or routing rule.",
    symptoms: ['Traffic goes past a service', 'Traffic is not being routed'],
    ...ofOutcome('unencrypted', (one) => ({
      steps: lookAtRules(one, 'marks, translates or routes this traffic'),
    })),
  },
  {
    code: 'traffic-dropped',
    // The operator may block this traffic on purpose.
    severity: 'warning',
    summary: "This host drops a service's traffic before the agent gets it, or after it leaves the tunnel.",
    symptoms: ['Traffic is not being routed'],
    ...ofOutcome('dropped', (one) => ({
      steps: [
        ...lookAtRules(one, 'drops this traffic'),
        ...ownDrops(one),
        step('If the block is intended, no action is needed.'),
      ],
    })),
  },
  {
    code: 'traffic-failed',
    severity: 'warning',
    summary: 'Carried connections fail to open, or are reset.',
    symptoms: ['Traffic is not being routed'],
    ...ofOutcome('failed', ({ service_id }) => ({
      steps: [
        asOperator('Look for outages and crashes at both ends.', `arctic history ${service_id}`),
        on('the exit', step('If connections do not open, check the routes and the firewall.')),
      ],
    })),
  },
  {
    code: 'traffic-lingering',
    severity: 'info',
    summary:
      'Connections that opened before their route existed, or while the service was bypassed, are still unencrypted.',
    symptoms: ['Traffic goes past a service'],
    ...ofOutcome('lingering', ({ service_id }, { services }) => ({
      steps: [
        changeService(
          services?.find(({ id }) => id === service_id) ?? { fromHere: false },
          'These connections stay unencrypted until they close. To cut them off, change on_failure.',
          `arctic services update ${service_id} --on-failure reject`,
        ),
      ],
    })),
  },
  {
    code: 'traffic-exempt',
    severity: 'info',
    summary:
      'Connections that match a route are bypassed, because they are redirected by NAT, untracked or signed.',
    symptoms: ['Traffic goes past a service'],
    ...ofOutcome('exempt', () => ({
      steps: [
        step(
          'The agent does not carry connections that are redirected by NAT, untracked (notrack) or signed (TCP-MD5, TCP-AO). Exclude them from the route, or change the rule that affects them.',
        ),
      ],
    })),
  },
  {
    code: 'traffic-far-side',
    severity: 'warning',
    summary:
      'No service carries the connections that the remote site opens. This is a warning only if on_failure is reject.',
    symptoms: ['Traffic goes past a service'],
    ...ofOutcome('far_side', ({ service_id, onFailure }) => ({
      steps: [asFullMember('Create a service for that direction.', `arctic services reverse ${service_id}`)],
      ...(onFailure === 'direct' && { severity: 'info' }),
    })),
  },
];

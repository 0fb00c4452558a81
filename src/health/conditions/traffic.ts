import type { Outcome } from '../../vocabulary/deviation.ts';
import { isWithin } from '../../vocabulary/net/route-choice.ts';
import { asFullMember, asOperator, asRoot, on, type Step, step } from '../../vocabulary/remedy.ts';
import { deviationText } from '../../vocabulary/text/deviation-text.ts';
import type { Condition, Instance } from '../contract.ts';
import type { DeviationFacts, Facts } from '../facts.ts';
import { changeService } from '../steps.ts';
import { about } from './of-facts.ts';
import { addHubRoute } from './route-gaps.ts';

const ofOutcome = (
  outcome: Outcome,
  advise: (deviation: DeviationFacts, facts: Facts) => Pick<Instance, 'steps' | 'severity'>,
): Pick<Condition, 'area' | 'detect'> => ({
  area: 'services',
  detect: (facts) =>
    facts.deviations
      ?.filter((one) => one.outcome === outcome)
      .map((deviation) => ({
        ...about('service', { id: deviation.service_id, name: deviation.name }),
        text: deviationText(deviation.name, deviation),
        ...advise(deviation, facts),
        deviation,
      })),
});

const lookAtRules = ({ suspect }: DeviationFacts, effect: string): readonly Step[] =>
  suspect === null
    ? [asRoot(`Look for another program's rule that ${effect}.`, 'nft list ruleset; ip rule')]
    : [
        asRoot('Change the suspected firewall or routing rule, so that it no longer matches this traffic.'),
        asOperator('See when the problem began.', 'arctic drift'),
      ];

/** Arctic's own rules may drop the traffic, too. */
const ownDrops = ({ suspect, onFailure, keepsSource }: DeviationFacts): readonly Step[] =>
  [
    onFailure === 'reject' &&
      "If the service is set to 'reject', Arctic itself drops traffic that it cannot carry. This " +
        'includes traffic that matches a DNAT or notrack rule, TCP-MD5 and TCP-AO connections, and ' +
        'traffic to a network whose interface is down.',
    keepsSource &&
      "Because the service uses --keep-source, the exit also drops packets whose source address is outside the entry's client networks.",
  ].flatMap((text) => (text && suspect === null ? step(text) : []));

/** The steps for a sample that Arctic's own configuration explains. No other program is then to blame. */
function ownCause(
  { name, sample }: DeviationFacts,
  { routeGaps, services, siteFacts }: Facts,
): readonly Step[] | undefined {
  if (sample === null) return undefined;
  const has = (cidr: string, ip: string) => isWithin(`${ip}/${ip.includes(':') ? 128 : 32}`, cidr);
  const gap = routeGaps?.hub.find(
    (one) => has(one.source, sample.source) && has(one.network, sample.destination),
  );
  if (gap) return [addHubRoute(gap)];
  if (siteFacts?.undeclared.some(({ cidr }) => has(cidr, sample.source)))
    return [
      step(
        `Arctic drops this traffic, because the site lacks the network of ${sample.source}. See site-network-missing.`,
      ),
    ];
  return services?.some((one) => one.name === name && one.foreignSource?.address === sample.source)
    ? [
        step(
          `Arctic drops this traffic, because ${sample.source} is outside the entry's client networks. See service-source-not-kept.`,
        ),
      ]
    : undefined;
}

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
    summary:
      "This host drops a service's traffic, usually because of a firewall rule. The packets are dropped either before or after Arctic carries them.",
    symptoms: ['Traffic is not being routed'],
    ...ofOutcome('dropped', (one, facts) => ({
      steps: [
        ...(ownCause(one, facts) ?? [...lookAtRules(one, 'drops this traffic'), ...ownDrops(one)]),
        step('If you block this traffic on purpose, no action is needed.'),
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
      'Some older connections are still unencrypted. They were opened before their route existed, or while the service was down.',
    symptoms: ['Traffic goes past a service'],
    ...ofOutcome('lingering', ({ service_id }, { services }) => ({
      steps: [
        changeService(
          services?.find(({ id }) => id === service_id) ?? { fromHere: false },
          "These connections stay unencrypted until they close. To block them now, set the service to 'reject'.",
          `arctic services update ${service_id} --on-failure reject`,
        ),
      ],
    })),
  },
  {
    code: 'traffic-exempt',
    severity: 'info',
    summary:
      'Some connections match a route but are sent unencrypted. Arctic cannot carry them, because they match a DNAT or notrack rule, or because they use TCP-MD5 or TCP-AO over a service without `--keep-source`.',
    symptoms: ['Traffic goes past a service'],
    ...ofOutcome('exempt', () => ({
      steps: [
        step(
          'The agent cannot carry connections that match a DNAT or notrack rule, or that use TCP-MD5 or ' +
            'TCP-AO without --keep-source. Exclude those connections from the Arctic route, or change the firewall rule so that it ' +
            'no longer matches them.',
        ),
      ],
    })),
  },
  {
    code: 'traffic-far-side',
    severity: 'warning',
    summary:
      'Connections that start at the remote site are unencrypted, because no service carries that ' +
      "direction. The severity is 'warning' if the existing service is set to 'reject', and 'info' " +
      'otherwise.',
    symptoms: ['Traffic goes past a service'],
    ...ofOutcome('far_side', ({ service_id, onFailure }) => ({
      steps: [asFullMember('Create a service for that direction.', `arctic services reverse ${service_id}`)],
      ...(onFailure === 'direct' && { severity: 'info' }),
    })),
  },
];

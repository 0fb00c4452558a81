import { asFullMember, asOperator, asRoot, step } from '../../vocabulary/remedy.ts';
import { type Cause, causeText, lapseText } from '../../vocabulary/time/period.ts';
import type { Condition, Instance } from '../contract.ts';
import type { ServiceFacts } from '../facts.ts';
import { changeService, doctorOn, RESTART, readLog } from '../steps.ts';
import { about, of, ofServices, ofServicesWith } from './of-facts.ts';

const STOPS: ReadonlySet<Cause> = new Set([
  'exit_down',
  'exit_removed',
  'entry_removed',
  'license_suspended',
  'host_is_clone',
]);

/** For a service that enters here and carries nothing, with this fate of its traffic. */
const ofStopped = (
  traffic: 'direct' | 'refused',
  tell: (service: ServiceFacts, why: string, isExitDown: boolean) => Instance,
) =>
  ofServices((service) => {
    const fault = service.verdict.faults.find(({ cause, hub }) => STOPS.has(cause) && !hub);
    if (!service.fromHere || fault?.traffic !== traffic) return undefined;
    const isExitDown = fault.cause === 'exit_down';
    return tell(service, (isExitDown && fault.detail) || causeText(fault), isExitDown);
  });

const endStop = (isExitDown: boolean) =>
  step(
    `${isExitDown ? 'Start the agent on the exit, or open the port between the hosts' : 'Fix that cause'}. The service then resumes automatically.`,
  );

/** Services, and the reconcilers that put them in place. */
export const SERVICE_CONDITIONS: readonly Condition[] = [
  {
    code: 'reconciler-failed',
    severity: 'critical',
    area: 'reconcilers',
    summary:
      'The agent cannot apply the configuration to the network, the firewall, the TCP proxy or the ' +
      'tunnel. A reconciler is the part of the agent that configures one of these four.',
    symptoms: [
      'Traffic is not being routed',
      'MACVLAN interface not created',
      'Firewall rules missing',
      'TProxy engine not applying config',
      'IP tunnel not applying config',
      'MACVLAN interface missing',
    ],
    holdsBackReady: true,
    detect: ({ reconcilers }) =>
      reconcilers
        ?.filter(({ state }) => state === 'failed')
        .map(({ name, error }) => ({
          subject: name,
          text: `the ${name} reconciler fails: ${error ?? 'no reason given'}.`,
          steps: [
            readLog('Read the details.', `reconciler=${name}`),
            { ...RESTART, text: 'To apply the whole configuration again, restart the agent.' },
          ],
        })),
  },
  {
    code: 'reconciler-restrained',
    severity: 'warning',
    area: 'reconcilers',
    summary:
      "Arctic's kernel rules differ from the configuration, and the agent is not correcting them right " +
      'now. Either another program keeps changing the rules, or OBSERVE_ONLY is set.',
    symptoms: ['Firewall rules missing', 'Applied state does not match the database'],
    detect: ({ reconcilers }) =>
      reconcilers?.flatMap(({ name, condition }) =>
        condition === null
          ? []
          : [
              {
                subject: name,
                text: `the ${name} reconciler is not correcting drift right now: ${condition}.`,
                steps: [
                  asOperator(
                    "See which program keeps changing Arctic's rules, and when the agent will restore them next.",
                    'arctic drift',
                  ),
                  asOperator('List the differences.', 'arctic events list --type drift.found'),
                  asRoot('If OBSERVE_ONLY=1 is set, remove it.'),
                ],
              },
            ],
      ),
  },
  {
    code: 'service-failed',
    severity: 'critical',
    area: 'services',
    summary: 'The agent cannot apply one service.',
    symptoms: ['Traffic is not being routed', 'MACVLAN interface missing'],
    detect: ofServices(({ id, name, failed }) => {
      const [first] = failed;
      return first === undefined
        ? undefined
        : {
            text: `the ${first.reconciler} reconciler cannot apply service ${name}: ${first.reason}.`,
            steps: [
              asOperator("Show the service's status.", `arctic services get ${id}`),
              readLog('Read the details.', `reconciler=${first.reconciler}`),
            ],
          };
    }),
  },
  {
    code: 'service-direct',
    severity: 'critical',
    area: 'services',
    summary: 'A service is stopped or cannot reach an exit, so its traffic is bypassed: sent unencrypted.',
    symptoms: ['Traffic goes past a service', 'Traffic is not being routed', 'High latency'],
    detect: ofStopped('direct', (service, why, isExitDown) => ({
      text: `service ${service.name} is bypassed, so new connections are sent unencrypted: ${why}.${service.bypassed ? ` Packets so far: ${service.bypassed}.` : ''}`,
      steps: [
        endStop(isExitDown),
        changeService(
          service,
          "To block the connections instead of sending them unencrypted, set the service to 'reject'.",
          `arctic services update ${service.id} --on-failure reject`,
        ),
      ],
    })),
  },
  {
    code: 'service-cut-off',
    severity: 'critical',
    area: 'services',
    summary:
      "A service is stopped or cannot reach an exit. The service is set to 'reject', so its traffic is blocked.",
    symptoms: ['Traffic is not being routed'],
    detect: ofStopped('refused', (service, why, isExitDown) => ({
      text: `service ${service.name} rejects new connections, because on_failure is reject: ${why}.`,
      steps: [
        endStop(isExitDown),
        // The networks of a site are not reachable without Arctic, so a bypass would only leak.
        ...(service.connectsSites
          ? []
          : [
              changeService(
                service,
                'If the servers are reachable without Arctic, as public addresses are, you can send the connections unencrypted meanwhile.',
                `arctic services update ${service.id} --on-failure direct${service.avoidsStandby ? ' --standby' : ''}`,
              ),
            ]),
      ],
    })),
  },
  {
    code: 'service-on-fallback',
    severity: 'warning',
    area: 'services',
    summary:
      "A service has failed over to a fallback exit. The severity is 'info' for a link between two branches, whose traffic then takes the hub.",
    symptoms: ['High latency'],
    detect: ofServicesWith('fallbackExit', ({ id, name, verdict, fallbackExit: exit, isOfLink }) =>
      verdict.exits?.fallback
        ? {
            ...(isOfLink && ({ severity: 'info' } as const)),
            text: `service ${name} uses its fallback exit ${exit}: ${verdict.exits.fallback.reason}.`,
            steps: [
              step(
                isOfLink
                  ? 'No action is needed. The gateways keep looking for a direct path.'
                  : 'Fix the preferred exit. The service then switches back to that exit automatically.',
              ),
              asOperator('Show the details.', `arctic services get ${id}`),
            ],
          }
        : undefined,
    ),
  },
  {
    code: 'service-avoids-standby',
    severity: 'warning',
    area: 'services',
    summary:
      "A service's exit is reachable only over a standby uplink, but the service is set to --no-standby. The service uses a fallback exit, or its traffic is rejected.",
    symptoms: ['Traffic is not being routed'],
    detect: ofServicesWith('isOffStandby', (service) => {
      const { id, name, verdict, isOffStandby } = service;
      const fault = verdict.faults.find(({ cause }) => cause === 'standby_only');
      return (
        isOffStandby && {
          text: fault
            ? `service ${name} rejects ${fault.protocols === 'all' ? 'its' : 'its non-TCP'} traffic, because only a standby uplink works and the service is set to --no-standby.`
            : `service ${name} cannot use its preferred exit. That exit is reachable only over a standby uplink, but the service is set to --no-standby.`,
          steps: [
            step('Fix an active uplink. The service then resumes automatically.'),
            changeService(
              service,
              'Or let the service use standby uplinks, which may be metered.',
              `arctic services update ${id} --standby`,
            ),
          ],
        }
      );
    }),
  },
  {
    code: 'service-hub-fault',
    severity: 'warning',
    area: 'services',
    summary:
      "A service's traffic reaches a hub (a peer that relays traffic between sites), but the hub does not forward it. The severity is 'info' if the hub only cannot reach another site.",
    symptoms: ['Traffic is not being routed'],
    detect: ({ hubFaults }) =>
      hubFaults?.map(({ id, name, fault, isOfFarSite }) => ({
        ...(isOfFarSite && ({ severity: 'info' } as const)),
        ...about('service', { id, name }),
        text: `service ${name}: ${lapseText(fault)}.`,
        steps: [
          doctorOn(fault.hub?.name ?? 'the hub'),
          asOperator('See when the problem began.', `arctic history ${id}`),
        ],
      })),
  },
  {
    code: 'service-takes-neighbours',
    severity: 'warning',
    area: 'services',
    summary:
      "A route that was created with Arctic 1.4 sends traffic for one of this host's attached networks to the remote site.",
    symptoms: ['Traffic is not being routed'],
    detect: ofServicesWith('neighbours', (service) => {
      const { id, name, neighbours = [] } = service;
      const [first] = neighbours;
      const shown = neighbours
        .slice(0, 5)
        .map(({ device, cidr, route }) => `${cidr} on ${device} (route ${route})`);
      return (
        first && {
          text: `service ${name} captures traffic to this host's own networks: ${shown.join(', ')}${neighbours.length > shown.length ? ', ...' : ''}.`,
          steps: [
            changeService(
              service,
              'Exclude these networks.',
              `arctic routes update ${first.route} --service ${id} --no-include-local`,
            ),
            changeService(
              service,
              'Or confirm that the route should include these attached networks.',
              `arctic routes update ${first.route} --service ${id} --include-local`,
            ),
          ],
        }
      );
    }),
  },
  {
    code: 'tunnel-one-way',
    severity: 'warning',
    area: 'services',
    summary:
      "A service's tunnel gets no replies. TCP is still carried, but other protocols are bypassed or rejected.",
    symptoms: ['IP tunnel not applying config', 'Peers cannot communicate'],
    detect: ofServicesWith('tunnelPort', ({ name, verdict, tunnelPort: port }) => {
      const fault = verdict.faults.find(({ cause }) => cause === 'tunnel_blocked');
      return (
        port !== null &&
        fault && {
          text:
            `service ${name} carries only TCP: ${fault.detail}. Other protocols ` +
            `${fault.traffic === 'refused' ? 'are rejected' : 'are bypassed (unencrypted)'}.`,
          steps: [
            step(
              `Open UDP ${port} (TUNNEL_PORT) between the hosts. You need to open the port on only one of them.`,
            ),
          ],
        }
      );
    }),
  },
  {
    code: 'service-without-peer',
    severity: 'warning',
    area: 'services',
    summary: 'A service is stopped, because its entry or exit is no longer a member.',
    symptoms: ['Traffic is not being routed'],
    detect: ofServicesWith('gone', ({ id, name, gone: [peer] = [] }) =>
      peer === undefined
        ? undefined
        : {
            text:
              `service ${name} is stopped: ${peer.name} ${peer.state === 'left' ? 'left' : 'was removed from'} ` +
              "the cluster. The service's traffic is bypassed or rejected, depending on its on_failure setting.",
            steps: peer.hasSuccessor
              ? [
                  asFullMember(
                    "The host has rejoined as a new peer. Move the old peer's services to the new peer.",
                    `arctic peers replace ${peer.id}`,
                  ),
                ]
              : [
                  asFullMember(`Add ${peer.name} again.`, 'arctic peers add HOST:PORT'),
                  asFullMember(
                    'If you are replacing the host, or if the host is behind NAT, create an invitation instead.',
                    `arctic peers invite --replace ${peer.id}`,
                  ),
                  asFullMember('Or delete the service.', `arctic services delete ${id}`),
                ],
          },
    ),
  },
  {
    code: 'service-without-route',
    severity: 'warning',
    area: 'services',
    summary: 'A service has no route and no interface, so it carries nothing.',
    symptoms: ['Traffic is not being routed'],
    detect: ofServices((service) =>
      service.routes > 0 || service.requiresInterface
        ? undefined
        : {
            text: `service ${service.name} has no route and no interface, so it carries nothing.`,
            steps: [
              changeService(
                service,
                'Add a route.',
                `arctic routes add --service ${service.id} --priority 100 --dest-cidr CIDR`,
              ),
            ],
          },
    ),
  },
  {
    code: 'service-elsewhere',
    severity: 'info',
    area: 'services',
    summary: 'This host is not the entry of any service.',
    symptoms: ['Traffic is not being routed'],
    detect: of(
      'services',
      (services) =>
        services.length > 0 &&
        !services.some(({ fromHere }) => fromHere) && {
          text: 'this host is not the entry of any service, so connections that start at this site are not carried.',
          steps: [
            step(
              "If this host is only an exit, no action is needed, but run your tests from the clients' site. " +
                'To carry connections that start at this site, create a service with this host as its entry.',
            ),
          ],
        },
    ),
  },
  {
    code: 'service-limited',
    severity: 'info',
    area: 'services',
    summary: 'A service has a bandwidth limit.',
    symptoms: ['High latency'],
    detect: ofServices((service) =>
      service.limitMbps <= 0
        ? undefined
        : {
            text: `service ${service.name} is limited to ${service.limitMbps} Mbit/s (bandwidth_limit_mbps).`,
            steps: [
              changeService(
                service,
                'If the bandwidth limit is too low, remove it.',
                `arctic services update ${service.id} --bandwidth-limit 0`,
              ),
            ],
          },
    ),
  },
  {
    code: 'drift',
    severity: 'warning',
    area: 'drift',
    summary: 'The state of the kernel, the TCP proxy or the tunnel differs from the configuration.',
    symptoms: [
      'Traffic is not being routed',
      'Firewall rules missing',
      'Applied state does not match the database',
    ],
    detect: ({ drift }) =>
      drift
        ?.filter(({ items }) => items.length > 0)
        .map(({ reconciler, items }) => ({
          subject: reconciler,
          text: `the ${reconciler} state differs from the configuration in ${items.length} item${items.length === 1 ? '' : 's'}: ${items.slice(0, 3).join('; ')}${items.length > 3 ? '; ...' : ''}.`,
          steps: [
            asOperator('Show the differences.', 'arctic drift'),
            asOperator('Apply the configuration again now.', 'arctic cluster sync'),
          ],
        })),
  },
];

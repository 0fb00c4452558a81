import { type Cause, causeText, lapseText } from '../../../events/time/period.ts';
import type { Condition, Instance } from '../contract.ts';
import type { Facts, ServiceFacts } from '../facts.ts';

const ofServices =
  (select: (service: ServiceFacts) => Instance | undefined) =>
  ({ services }: Facts) =>
    services?.flatMap((service) => {
      const instance = select(service);
      return instance === undefined ? [] : [{ subject: service.name, ...instance }];
    });

/** For a fact that only the agent has. Without it the condition is not judged, and doctor shows the agent's own finding. */
const ofServicesWith =
  <K extends keyof ServiceFacts>(
    key: K,
    select: (fact: Exclude<ServiceFacts[K], undefined>, service: ServiceFacts) => Instance | undefined,
  ) =>
  (facts: Facts) =>
    facts.services?.every((service) => service[key] !== undefined)
      ? ofServices((service) => select(service[key] as Exclude<ServiceFacts[K], undefined>, service))(facts)
      : undefined;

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

/** Services, and the reconcilers that put them in place. */
export const SERVICE_CONDITIONS: readonly Condition[] = [
  {
    code: 'reconciler-failed',
    severity: 'critical',
    area: 'reconcilers',
    summary: 'A reconciler cannot apply the desired state.',
    symptoms: [
      'Traffic is not being routed',
      'MACVLAN interface not created',
      'Firewall rules missing',
      'TProxy engine not applying config',
      'IP tunnel not applying config',
      'MACVLAN interface missing',
    ],
    dependsOn: ['agent-silent', 'not-bootstrapped'],
    holdsBackReady: true,
    detect: ({ reconcilers }) =>
      reconcilers
        ?.filter(({ state }) => state === 'failed')
        .map(({ name, error }) => ({
          subject: name,
          text: `the ${name} reconciler fails: ${error ?? 'no reason given'}.`,
          remedy: `'journalctl -u arctic | grep reconciler=${name}' shows the details; 'systemctl restart arctic' forces a full pass.`,
        })),
  },
  {
    code: 'reconciler-restrained',
    severity: 'warning',
    area: 'reconcilers',
    summary: 'A reconciler delays repairs: another program keeps undoing them, or OBSERVE_ONLY is set.',
    symptoms: ['Firewall rules missing', 'Applied state does not match the database'],
    dependsOn: ['reconciler-failed', 'agent-silent'],
    detect: ({ reconcilers }) =>
      reconcilers?.flatMap(({ name, condition }) =>
        condition === null
          ? []
          : [
              {
                subject: name,
                text: `the ${name} reconciler delays repairs: ${condition}.`,
                remedy:
                  "'arctic drift' shows the time of the next repair and the program that undid the last; 'arctic events list --type drift.found' lists the differences. If OBSERVE_ONLY=1 is set, remove it.",
              },
            ],
      ),
  },
  {
    code: 'service-failed',
    severity: 'critical',
    area: 'services',
    summary: 'A service is not applied.',
    symptoms: ['Traffic is not being routed', 'MACVLAN interface missing'],
    dependsOn: ['reconciler-failed'],
    detect: ofServices(({ id, name, failed }) => {
      const [first] = failed;
      return first === undefined
        ? undefined
        : {
            text: `service ${name} is not applied by ${first.reconciler}: ${first.reason}.`,
            remedy: `'arctic services get ${id}' and 'journalctl -u arctic | grep reconciler=${first.reconciler}' show the details.`,
          };
    }),
  },
  {
    code: 'service-direct',
    severity: 'critical',
    area: 'services',
    summary: 'A service is stopped or reaches no exit; its new connections go directly, not encrypted.',
    symptoms: ['Traffic goes past a service', 'Traffic is not being routed', 'High latency'],
    dependsOn: ['left-cluster'],
    detect: ofStopped('direct', ({ id, name, bypassed }, why, isExitDown) => ({
      text: `service ${name} is bypassed: its new connections go directly, not encrypted: ${why}.${bypassed ? ` Packets so far: ${bypassed}.` : ''}`,
      remedy:
        `The service resumes when ${isExitDown ? 'the exit answers' : 'that cause is removed'}. To refuse the connections instead: ` +
        `'arctic services update ${id} --on-failure reject'.`,
    })),
  },
  {
    code: 'service-cut-off',
    severity: 'critical',
    area: 'services',
    summary: 'A service is stopped or reaches no exit; its new connections are refused.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ofStopped('refused', ({ id, name }, why, isExitDown) => ({
      text: `service ${name} refuses new connections, because on_failure is reject: ${why}.`,
      remedy:
        `${isExitDown ? 'Start the agent on the exit, or open the port between the hosts' : 'Remove that cause'}. ` +
        `To send the connections directly until then, not encrypted: 'arctic services update ${id} --on-failure direct'.`,
    })),
  },
  {
    code: 'service-on-fallback',
    severity: 'warning',
    area: 'services',
    summary: 'A service uses a fallback exit.',
    symptoms: ['High latency'],
    dependsOn: [],
    detect: ofServicesWith('fallbackExit', (exit, { id, name, verdict }) =>
      verdict.exits?.fallback
        ? {
            text: `service ${name} uses its fallback exit ${exit}: ${verdict.exits.fallback.reason}.`,
            remedy: `Repair the preferred exit; the service then returns by itself. 'arctic services get ${id}' shows the details.`,
          }
        : undefined,
    ),
  },
  {
    code: 'service-hub-fault',
    severity: 'warning',
    area: 'services',
    summary: 'A hub does not carry the traffic of a service on.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ({ hubFaults }) =>
      hubFaults?.map(({ id, name, fault }) => ({
        subject: name,
        text: `service ${name}: ${lapseText(fault)}.`,
        remedy: `Run 'arctic doctor' on the hub. 'arctic history ${id}' shows when the fault began.`,
      })),
  },
  {
    code: 'service-takes-neighbours',
    severity: 'warning',
    area: 'services',
    summary: "A route from v1.4 also captures traffic to one of the host's own networks.",
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ofServicesWith('neighbours', (neighbours, { id, name }) => {
      const [first] = neighbours;
      const shown = neighbours
        .slice(0, 5)
        .map(({ device, cidr, route }) => `${cidr} on ${device} (route ${route})`);
      return (
        first && {
          text: `service ${name} captures traffic to this host's own networks: ${shown.join(', ')}${neighbours.length > shown.length ? ', ...' : ''}.`,
          remedy: `To exclude these networks: 'arctic routes update ${first.route} --service ${id} --no-include-local'. If the capture is intended, use --include-local.`,
        }
      );
    }),
  },
  {
    code: 'tunnel-one-way',
    severity: 'warning',
    area: 'services',
    summary: 'The IP tunnel of a service does not answer; protocols other than TCP follow on_failure.',
    symptoms: ['IP tunnel not applying config', 'Peers cannot communicate'],
    dependsOn: ['reconciler-failed', 'peer-unreachable', 'peer-pending'],
    detect: ofServicesWith('tunnelPort', (port, { name, verdict }) => {
      const fault = verdict.faults.find(({ cause }) => cause === 'tunnel_blocked');
      return (
        fault && {
          text:
            `service ${name} carries only TCP: ${fault.detail}. Other protocols ` +
            `${fault.traffic === 'refused' ? 'are blocked' : 'go directly, not encrypted'}.`,
          remedy: `Open UDP ${port} (TUNNEL_PORT) between the hosts. One direction is enough if both run v1.6.0 or later.`,
        }
      );
    }),
  },
  {
    code: 'service-without-peer',
    severity: 'warning',
    area: 'services',
    summary: 'A service is stopped: one of its peers is no longer a member.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: ['left-cluster'],
    detect: ofServicesWith('gone', ([peer], { id, name }) =>
      peer === undefined
        ? undefined
        : {
            text: `service ${name} is stopped: ${peer.name} ${peer.state === 'left' ? 'left' : 'was removed from'} the cluster.`,
            remedy: `${
              peer.hasSuccessor
                ? `'arctic peers replace ${peer.id}' moves its services to the new peer on that host.`
                : `'arctic peers add HOST:PORT' adds ${peer.name} again. For a new host, or one behind NAT: 'arctic peers invite --replace ${peer.id}'. 'arctic services delete ${id}' deletes the service.`
            } Until then, its traffic follows on_failure.`,
          },
    ),
  },
  {
    code: 'service-without-route',
    severity: 'warning',
    area: 'services',
    summary: 'A service carries nothing: it has no route and no interface.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ofServices(({ id, name, routes, requiresInterface }) =>
      routes > 0 || requiresInterface
        ? undefined
        : {
            text: `service ${name} has no route and no interface, so it carries nothing.`,
            remedy: `'arctic routes add --service ${id} --priority 100 --dest-cidr CIDR'.`,
          },
    ),
  },
  {
    code: 'service-elsewhere',
    severity: 'info',
    area: 'services',
    summary: 'No service starts at this host.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ({ services }) =>
      services &&
      (services.length === 0 || services.some(({ fromHere }) => fromHere)
        ? []
        : [
            {
              text: 'no service has this host as its source, so traffic from here is not captured.',
              remedy: 'Test from the source of the service, or create one that starts here.',
            },
          ]),
  },
  {
    code: 'service-limited',
    severity: 'info',
    area: 'services',
    summary: 'A bandwidth limit shapes a service.',
    symptoms: ['High latency'],
    dependsOn: [],
    detect: ofServices(({ id, name, limitMbps }) =>
      limitMbps <= 0
        ? undefined
        : {
            text: `service ${name} is limited to ${limitMbps} Mbit/s (bandwidth_limit_mbps).`,
            remedy: `If that is too low: 'arctic services update ${id} --bandwidth-limit 0'.`,
          },
    ),
  },
  {
    code: 'drift',
    severity: 'warning',
    area: 'drift',
    summary: 'The kernel or an engine differs from the desired state.',
    symptoms: [
      'Traffic is not being routed',
      'Firewall rules missing',
      'Applied state does not match the database',
    ],
    dependsOn: ['reconciler-failed', 'agent-silent'],
    detect: ({ drift }) =>
      drift
        ?.filter(({ items }) => items.length > 0)
        .map(({ reconciler, items }) => ({
          subject: reconciler,
          text: `${items.length} item${items.length === 1 ? '' : 's'} differ${items.length === 1 ? 's' : ''} for ${reconciler}: ${items.slice(0, 3).join('; ')}${items.length > 3 ? '; ...' : ''}.`,
          remedy: "'arctic drift' shows them; 'arctic cluster sync' runs a full pass now.",
        })),
  },
  {
    code: 'peer-ignores-routes',
    severity: 'critical',
    area: 'services',
    summary: 'An entry or exit is too old for routes with a protocol, ports or exceptions.',
    symptoms: [],
    dependsOn: ['left-cluster'],
    detect: ({ ignoredRoutes }) =>
      ignoredRoutes?.map(({ peer, routes }) => ({
        subject: peer,
        text: `the older agent of ${peer} ignores the routes ${routes}. As an entry it sends their traffic unencrypted, and as an exit it refuses it.`,
        remedy: `Run 'arctic agent upgrade' on ${peer}, or make these routes plain.`,
      })),
  },
];

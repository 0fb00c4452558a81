import type { Condition, Instance } from '../contract.ts';
import type { Facts, ServiceFacts } from '../facts.ts';

/** The ends of a tunnel give a sign of life every 25 s (KEEPALIVE_MS of the engine); two may get lost. */
const TUNNEL_SILENT_MS = 80_000;

/** Who turns clients away does so again when as many come. */
const FULL_NOTICE_MS = 10 * 60_000;

const ofServices =
  (select: (service: ServiceFacts) => Instance | undefined) =>
  ({ services }: Facts) =>
    services?.flatMap((service) => {
      const instance = select(service);
      return instance === undefined ? [] : [{ subject: service.name, ...instance }];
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
          remedy: `'journalctl -u arctic | grep reconciler=${name}' has the whole story; 'systemctl restart arctic' forces a full pass.`,
        })),
  },
  {
    code: 'reconciler-restrained',
    severity: 'warning',
    area: 'reconcilers',
    summary:
      'A reconciler holds back: another program undoes its work again and again, or it may only observe.',
    symptoms: ['Firewall rules missing', 'Applied state does not match the database'],
    dependsOn: ['reconciler-failed', 'agent-silent'],
    detect: ({ reconcilers }) =>
      reconcilers?.flatMap(({ name, condition }) =>
        condition === null
          ? []
          : [
              {
                subject: name,
                text: `the ${name} reconciler holds back: ${condition}.`,
                remedy:
                  "'arctic drift' says until when repair waits and who undid it; 'arctic events list --type drift.found' shows what differed each time; without OBSERVE_ONLY=1 the agent applies again.",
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
            remedy: `'arctic services get ${id}' and 'journalctl -u arctic | grep reconciler=${first.reconciler}' say more.`,
          };
    }),
  },
  {
    code: 'service-direct',
    severity: 'critical',
    area: 'services',
    summary: 'The target of a service is out of reach; its new connections go directly, not encrypted.',
    symptoms: ['Traffic goes past a service', 'Traffic is not being routed', 'High latency'],
    dependsOn: [],
    detect: ofServices(({ id, name, unreachable }) =>
      unreachable?.onFailure !== 'direct'
        ? undefined
        : {
            text: `service ${name} rests, and its new connections go directly, not encrypted: ${unreachable.reason}.`,
            remedy:
              'It carries them again by itself once the agent there answers. If nothing may go past it, refuse them: ' +
              `'arctic services update ${id} --on-failure reject'.`,
          },
    ),
  },
  {
    code: 'service-cut-off',
    severity: 'critical',
    area: 'services',
    summary: 'The target of a service is out of reach; its new connections are refused.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ofServices(({ id, name, unreachable }) =>
      unreachable?.onFailure !== 'reject'
        ? undefined
        : {
            text: `service ${name} carries no new connection, and as on_failure is reject they are reset: ${unreachable.reason}.`,
            remedy:
              'Start the agent there, or open the port between the hosts. To let them go directly meanwhile, not encrypted: ' +
              `'arctic services update ${id} --on-failure direct'.`,
          },
    ),
  },
  {
    code: 'service-takes-neighbours',
    severity: 'info',
    area: 'services',
    summary: 'A route for a wide network leads away traffic to neighbours of the host, too.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: (facts) =>
      facts.services?.some(({ fromHere, neighbours }) => fromHere && neighbours === undefined) === true
        ? undefined
        : ofServices(({ id, name, neighbours = [] }) =>
            neighbours.length === 0
              ? undefined
              : {
                  text: `service ${name} leads away what this host would find in networks of its own: ${neighbours
                    .map(({ device, cidr, route }) => `${cidr} on ${device}, by its route for ${route}`)
                    .join('; ')}.`,
                  remedy: `Where neighbours are missed, name the networks at the other end instead: 'arctic routes list --service ${id}'.`,
                },
          )(facts),
  },
  {
    code: 'service-full',
    severity: 'warning',
    area: 'services',
    summary: 'A service turns connections away: as many are open as this host allows.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: (facts) =>
      facts.services?.every(({ full }) => full !== undefined) === true
        ? ofServices(({ id, name, full }) =>
            full == null || full.agoMs > FULL_NOTICE_MS
              ? undefined
              : {
                  text: `service ${name} turned a connection away ${Math.round(full.agoMs / 1_000)} s ago: the limit of ${full.limit} is reached on this host.`,
                  remedy:
                    `'arctic services flows ${id}' shows what is open. If that is as it should be, raise TPROXY_CONNECTIONS or ` +
                    'TPROXY_SERVICE_CONNECTIONS here (for file descriptors LimitNOFILE of the unit), and restart the agent.',
                },
          )(facts)
        : undefined,
  },
  {
    code: 'tunnel-one-way',
    severity: 'warning',
    area: 'services',
    summary: 'Packets go into the IP tunnel of a service, and nothing is heard of its other end.',
    symptoms: ['IP tunnel not applying config', 'Peers cannot communicate'],
    dependsOn: ['reconciler-failed', 'peer-unreachable', 'peer-pending', 'peer-tunnel-closed'],
    detect: ofServices(({ name, fromHere, tunnel, unreachable }) => {
      // What passes may want no answer (syslog, flow records); the ends give signs of life all the same.
      const heardAgoMs = tunnel?.heardAgoMs ?? Number.POSITIVE_INFINITY;
      const isCause = fromHere && unreachable === undefined && (tunnel?.bytesSent ?? 0) > 0;
      return !isCause || heardAgoMs <= TUNNEL_SILENT_MS
        ? undefined
        : {
            text:
              `${tunnel?.bytesSent} bytes went into the IP tunnel of service ${name}, and nothing ` +
              `${heardAgoMs === Number.POSITIVE_INFINITY ? 'was ever' : `was for ${Math.round(heardAgoMs / 1_000)} s`} heard of its ` +
              'other end; what is not TCP may not pass.',
            remedy:
              'Open UDP 51840 (TUNNEL_PORT) between the hosts, in both directions: a firewall that drops it leaves no other trace.',
          };
    }),
  },
  {
    code: 'service-without-peer',
    severity: 'warning',
    area: 'services',
    summary: 'A service carries nothing: a peer of it is no member any more.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: ['left-cluster'],
    detect: ofServices(({ id, name, gone: [peer] }) =>
      peer === undefined
        ? undefined
        : {
            text: `service ${name} carries nothing: ${peer.name} ${peer.state === 'left' ? 'left' : 'was removed from'} the cluster.`,
            remedy: `'arctic peers add HOST:PORT' brings ${peer.name} back; 'arctic services delete ${id}' ends the service.`,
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
            text: `service ${name} has no route and no interface, so nothing goes through it.`,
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
          text: `${items.length} thing${items.length === 1 ? '' : 's'} differ${items.length === 1 ? 's' : ''} for ${reconciler}: ${items.slice(0, 3).join('; ')}${items.length > 3 ? '; ...' : ''}.`,
          remedy: "'arctic drift' shows them; 'arctic cluster sync' runs a full pass now.",
        })),
  },
];

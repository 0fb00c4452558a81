import { MOST_HUBS } from '../../../events/net/hubs.ts';
import type { Condition, Instance } from '../contract.ts';
import type { Facts, ServiceFacts } from '../facts.ts';

/** A failure is reported for this long: it will happen again under the same traffic. */
const NOTICE_MS = 10 * 60_000;

const ago = (ms: number): string => `${Math.round(ms / 1_000)} s ago`;

/** Only the agent has these facts. */
const ofConnections =
  (select: (service: ServiceFacts) => Instance | undefined) =>
  ({ services }: Facts) =>
    services?.every(({ full }) => full !== undefined)
      ? services.flatMap((service) => {
          const instance = select(service);
          return instance === undefined ? [] : [{ subject: service.name, ...instance }];
        })
      : undefined;

/** Connections that the TCP engine cannot carry. */
export const CONNECTION_CONDITIONS: readonly Condition[] = [
  {
    code: 'service-full',
    severity: 'warning',
    area: 'services',
    summary: 'A service refuses connections: this host or its exit is at a limit.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ofConnections(({ id, name, full }) => {
      if (full == null || full.agoMs > NOTICE_MS) return undefined;
      const [why, where] =
        full.limit === null
          ? ['its exit is full', "on the exit, where 'arctic doctor' names the limit"]
          : [`the limit of ${full.limit} is reached on this host`, 'on this host'];
      return {
        text: `service ${name} refused a connection ${ago(full.agoMs)}: ${why}.`,
        remedy:
          `'arctic services flows ${id}' lists the open connections. To allow more, raise TPROXY_CONNECTIONS, ` +
          `TPROXY_SERVICE_CONNECTIONS or the unit's LimitNOFILE ${where}. Then restart that agent.`,
      };
    }),
  },
  {
    code: 'service-dials-time-out',
    severity: 'warning',
    area: 'services',
    summary: 'The exit of a service gets no answer from any destination.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ofConnections(({ id, name, timeouts }) =>
      timeouts === undefined || timeouts.agoMs > NOTICE_MS
        ? undefined
        : {
            text: `every recent dial of service ${name} timed out at its exit (${timeouts.count} in a row); the last was to ${timeouts.destination}, ${ago(timeouts.agoMs)}.`,
            remedy: timeouts.transparent
              ? timeouts.keepsSource
                ? `Servers reply to the client's own address. 'arctic services test ${id}' checks that they route it back through the exit.`
                : `The service is fully_transparent, so servers reply to the client's address. Route the clients' networks back through the exit, or run 'arctic services update ${id} --no-fully-transparent'.`
              : 'Connect to that destination from the exit itself, and check the routes and firewalls between the two.',
          },
    ),
  },
  {
    code: 'service-loop',
    severity: 'warning',
    area: 'services',
    summary: 'Connections of a service go in a loop, and are refused.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ofConnections(({ name, loop }) => {
      if (loop === undefined || loop.agoMs > NOTICE_MS) return undefined;
      const ring = `'arctic which ${loop.destination}' lists the hubs. Remove or narrow one of their routes.`;
      const back = `The exit must reach ${loop.destination} without passing the entry. Correct its route, or swap source and target of the service.`;
      const [why, remedy] =
        loop.kind === 'hubs'
          ? [`it had passed ${MOST_HUBS} hubs`, ring]
          : loop.kind === 'reported'
            ? ['the exit found it in a loop', `${ring} Without hubs, run 'arctic doctor' on the exit.`]
            : ["the exit's own connection came back through the entry", back];
      return {
        text: `service ${name} refused a connection to ${loop.destination} ${ago(loop.agoMs)}: ${why}.`,
        remedy,
      };
    }),
  },
  {
    code: 'resume-memory-exceeded',
    severity: 'info',
    area: 'services',
    summary: 'The data kept for resuming connections exceeded its memory limit.',
    symptoms: [],
    dependsOn: [],
    detect: ({ retained }) =>
      retained &&
      (retained.overflows === 0
        ? []
        : [
            {
              text: `retained data has exceeded its budget of ${Math.round(retained.budget / 1e6)} MB since the agent started; an outage at such a moment resets some connections.`,
              remedy: 'Raise TPROXY_RESUME_MEGABYTES on this host, then restart the agent.',
            },
          ]),
  },
];

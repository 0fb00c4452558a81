import { MOST_HUBS } from '../../vocabulary/net/hubs.ts';
import { asOperator, asRoot, on, step } from '../../vocabulary/remedy.ts';
import type { Condition } from '../contract.ts';
import { changeService, doctorOn, RESTART } from '../steps.ts';
import { ago, isRecent, of, ofServicesWith } from './of-facts.ts';

const RAISE_LIMIT = asRoot(
  'To allow more connections, raise the limit that was reached, and restart the agent. The limits ' +
    'are the settings TPROXY_CONNECTIONS and TPROXY_SERVICE_CONNECTIONS, and LimitNOFILE in the ' +
    'systemd unit.',
);

/** Connections that the TCP engine cannot carry. */
export const CONNECTION_CONDITIONS: readonly Condition[] = [
  {
    code: 'service-full',
    severity: 'warning',
    area: 'services',
    summary:
      'A service refuses new connections, because this host or the exit has reached a connection limit.',
    symptoms: ['Traffic is not being routed'],
    detect: ofServicesWith(
      'full',
      ({ id, name, full }) =>
        isRecent(full) && {
          text: `service ${name} refused a connection ${ago(full)}: ${full.limit === null ? 'its exit has reached a connection limit' : `this host has reached the limit of ${full.limit}`}.`,
          steps: [
            asOperator('List the open connections.', `arctic services flows ${id}`),
            ...(full.limit === null
              ? [
                  { ...doctorOn('the exit'), text: 'Find out which limit was reached.' },
                  on('the exit', RAISE_LIMIT),
                ]
              : [RAISE_LIMIT]),
          ],
        },
    ),
  },
  {
    code: 'connections-not-accelerated',
    severity: 'warning',
    area: 'services',
    summary:
      'A host on the path of a service is near its connection limit, so new TCP connections take the tunnel. They are encrypted, but not accelerated.',
    detect: ofServicesWith(
      'full',
      ({ id, name, crowded }) =>
        isRecent(crowded) && {
          text: `service ${name} sent new TCP connections through the tunnel ${ago(crowded)}, because this host, a hub or the exit is near its connection limit. They are encrypted, but not accelerated.`,
          steps: [
            asOperator('List the accelerated connections.', `arctic services flows ${id}`),
            step(
              'To accelerate more connections, give that host more memory or a higher LimitNOFILE in the systemd unit.',
            ),
          ],
        },
    ),
  },
  {
    code: 'service-dials-time-out',
    severity: 'warning',
    area: 'services',
    summary: "Every connection from a service's exit to its servers times out.",
    symptoms: ['Traffic is not being routed'],
    detect: ofServicesWith('full', (service) => {
      const { id, name, timeouts } = service;
      if (!isRecent(timeouts)) return undefined;
      const text = `the last ${timeouts.count} connections of service ${name} timed out between its exit and the server. The latest went to ${timeouts.destination}, ${ago(timeouts)}.`;
      if (!timeouts.transparent)
        return {
          text,
          steps: [
            on(
              'the exit',
              step('Try to connect to that server, and check the routes and firewalls on the way to it.'),
            ),
          ],
        };
      if (timeouts.keepsSource)
        return {
          text,
          steps: [
            asOperator(
              "With this service, servers see each client's own address. Check that the servers route their replies through the exit.",
              `arctic services test ${id}`,
            ),
          ],
        };
      return {
        text,
        steps: [
          step(
            "The service uses --fully-transparent, so servers see each client's own address. Give the servers a route to the client networks through the exit.",
          ),
          changeService(
            service,
            "Or let the servers see the exit's address.",
            `arctic services update ${id} --no-fully-transparent`,
          ),
        ],
      };
    }),
  },
  {
    code: 'service-loop',
    severity: 'warning',
    area: 'services',
    summary: 'A service refuses connections, because they loop between its entry and exit, or between hubs.',
    symptoms: ['Traffic is not being routed'],
    detect: ofServicesWith('full', ({ name, loop }) => {
      if (!isRecent(loop)) return undefined;
      const ring = asOperator(
        'List the hubs that the traffic passes through. Then break the loop by deleting or narrowing a route on one of those hubs.',
        `arctic which ${loop.destination}`,
      );
      const back = step(
        `Fix the exit's routing, so that it reaches ${loop.destination} without passing through the ` +
          'entry. If the service points in the wrong direction, swap its entry and exit instead.',
      );
      const [why, ...steps] =
        loop.kind === 'hubs'
          ? ([`it had already passed through ${MOST_HUBS} hubs`, ring] as const)
          : loop.kind === 'reported'
            ? ([
                'the exit detected a loop',
                ring,
                { ...doctorOn('the exit'), text: 'If the path has no hubs, check the exit.' },
              ] as const)
            : (["the exit's own connection came back through the entry", back] as const);
      return {
        text: `service ${name} refused a connection to ${loop.destination} ${ago(loop)}: ${why}.`,
        steps,
      };
    }),
  },
  {
    code: 'resume-memory-exceeded',
    severity: 'info',
    area: 'services',
    summary: 'The buffer that lets connections resume after an outage has filled up at least once.',
    detect: of(
      'retained',
      ({ overflows, budget }) =>
        overflows > 0 && {
          text:
            `the ${Math.round(budget / 1e6)} MB buffer for resuming connections has filled up at least once ` +
            'since the agent started. If an outage happens while the buffer is full, some connections are ' +
            'reset.',
          steps: [asRoot('Raise TPROXY_RESUME_MEGABYTES.'), RESTART],
        },
    ),
  },
];

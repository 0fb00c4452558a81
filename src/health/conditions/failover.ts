import type { Condition } from '../contract.ts';

/** A failure is reported for this long: it will happen again under the same traffic. */
const NOTICE_MS = 10 * 60_000;

/** Faults of exits that no switch to another exit shows. Only the agent has these facts. */
export const FAILOVER_CONDITIONS: readonly Condition[] = [
  {
    code: 'service-standby-down',
    severity: 'warning',
    area: 'services',
    summary: 'A fallback exit could not take over.',
    symptoms: [],
    dependsOn: ['service-direct', 'service-cut-off'],
    detect: ({ services }) =>
      services?.every(({ standbys }) => standbys !== undefined)
        ? services.flatMap(({ id, name, standbys = [] }) =>
            standbys.length === 0
              ? []
              : {
                  subject: name,
                  text: `service ${name} could not switch to its fallback exit ${standbys.map(({ exit, reason }) => `${exit}: ${reason}`).join('; nor to ')}.`,
                  remedy: `Run 'arctic doctor' there and open the port, or name other exits with 'arctic services update ${id} --fallback-peers PEERS'.`,
                },
          )
        : undefined,
  },
  {
    code: 'service-dials-fail',
    severity: 'warning',
    area: 'services',
    summary: 'The exit of a service reaches none of its destinations.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: ['service-dials-time-out'],
    detect: ({ services }) =>
      services?.every(({ full }) => full !== undefined)
        ? services.flatMap(({ id, name, lostDials: lost }) =>
            lost === undefined || lost.agoMs > NOTICE_MS
              ? []
              : {
                  subject: name,
                  text: `every recent dial of service ${name} failed at its exit for lack of a route (${lost.count} in a row); the last was to ${lost.destination}, ${Math.round(lost.agoMs / 1_000)} s ago.`,
                  remedy: `Check the exit's interfaces and its routes to that network. This fault causes no failover. To use another exit, run 'arctic services update ${id} --target-peer PEER'.`,
                },
          )
        : undefined,
  },
];

import { on, step } from '../../vocabulary/remedy.ts';
import type { Condition } from '../contract.ts';
import { changeService, doctorOn } from '../steps.ts';
import { ago, isRecent, ofServicesWith } from './of-facts.ts';

/** Faults of exits that no switch to another exit shows. Only the agent has these facts. */
export const FAILOVER_CONDITIONS: readonly Condition[] = [
  {
    code: 'service-standby-down',
    severity: 'warning',
    area: 'services',
    summary: "A service's fallback exit is down, so it cannot take over if the preferred exit fails.",
    detect: ofServicesWith('standbys', (service) => {
      const { id, name, standbys = [] } = service;
      return (
        standbys.length > 0 && {
          text: `service ${name} could not fail over to its fallback exit ${standbys.map(({ exit, reason }) => `${exit}: ${reason}`).join('; nor to ')}.`,
          steps: [
            doctorOn(standbys.map(({ exit }) => exit).join(' and ')),
            changeService(
              service,
              'Or choose other fallback exits.',
              `arctic services update ${id} --fallback-peers PEERS`,
            ),
          ],
        }
      );
    }),
  },
  {
    code: 'service-dials-fail',
    severity: 'warning',
    area: 'services',
    summary: "A service's exit has no route to the servers.",
    symptoms: ['Traffic is not being routed'],
    detect: ofServicesWith('full', (service) => {
      const { id, name, lostDials: lost } = service;
      return (
        isRecent(lost) && {
          text: `the last ${lost.count} connections of service ${name} failed, because its exit has no route to the server. The latest went to ${lost.destination}, ${ago(lost)}.`,
          steps: [
            on('the exit', step('Check the interfaces and the route to that network.', 'ip route')),
            changeService(
              service,
              'The service does not fail over automatically, because the exit itself is still reachable. To use a different exit, update the service.',
              `arctic services update ${id} --target-peer PEER`,
            ),
          ],
        }
      );
    }),
  },
];

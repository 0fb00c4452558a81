import type { LockedSysctl } from '../../kernel/contract.ts';
import { asRoot, on, type Step, step } from '../../vocabulary/remedy.ts';
import type { Condition } from '../contract.ts';
import { CONTAINER_HOST } from '../steps.ts';
import { of } from './of-facts.ts';

function stepsFor(locked: readonly LockedSysctl[]): readonly Step[] {
  const pairs = locked.map(({ key, value }) => `${key}=${value}`);
  const flags = new Set(locked.map(({ key, inherits = key, value }) => `--sysctl ${inherits}=${value}`));
  return [
    on(
      CONTAINER_HOST,
      asRoot(
        "If the container uses the host's network, set the kernel parameter on the host, and save it in /etc/sysctl.d.",
        `sysctl -w ${pairs.join(' ')}`,
      ),
    ),
    step(`If the container has its own network, start it with '${[...flags].join(' ')}'.`),
  ];
}

/** Without accept_ra=2, a host that begins to forward IPv6 loses the routes that it has learned from its router. */
const mustPrecede = (other: LockedSysctl, one: LockedSysctl): boolean =>
  one.key.endsWith('.forwarding') && other.key.endsWith('.accept_ra') && other.value === '2';

export const CONTAINER_CONDITIONS: readonly Condition[] = [
  {
    code: 'sysctl-required',
    severity: 'critical',
    area: 'kernel',
    summary:
      'A service needs a kernel parameter that the agent cannot set, usually because it runs in a container.',
    symptoms: ['Traffic is not being routed'],
    detect: ({ lockedSysctls }) =>
      lockedSysctls
        ?.filter(({ neededFor }) => neededFor !== undefined)
        .map((one) => ({
          subject: one.key,
          text: `${one.key} is ${one.observed} and read-only, but ${one.neededFor} needs ${one.value}.`,
          steps: stepsFor([...lockedSysctls.filter((other) => mustPrecede(other, one)), one]),
        })),
  },
  {
    code: 'sysctl-not-tuned',
    severity: 'info',
    area: 'kernel',
    summary: 'The agent cannot set optional kernel parameters, usually because it runs in a container.',
    detect: of('lockedSysctls', (locked) => {
      const tuning = locked.filter(({ neededFor }) => neededFor === undefined);
      const text =
        'the agent cannot tune the kernel, because /proc/sys is read-only. Traffic is still carried.';
      return tuning.length > 0 && { text, steps: stepsFor(tuning) };
    }),
  },
  {
    code: 'data-not-on-volume',
    severity: 'warning',
    area: 'host',
    summary: "The container's data directory is not on a volume.",
    detect: of(
      'host',
      ({ isDataEphemeral, dataDir }) =>
        isDataEphemeral && {
          text: `${dataDir} is not on a volume. If you recreate the container, it loses this peer's key and event log, and needs a new invitation.`,
          steps: [
            on(
              CONTAINER_HOST,
              asRoot(
                "Stop the container, copy the files to a volume, and mount the volume as the data directory. For Arctic's container image, use '--volume arctic:/var/lib/arctic'.",
              ),
            ),
          ],
        },
    ),
  },
];

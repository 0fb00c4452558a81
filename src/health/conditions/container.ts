import type { LockedSysctl } from '../../kernel/contract.ts';
import type { Condition } from '../contract.ts';

const remedyFor = (locked: readonly LockedSysctl[]): string => {
  const pairs = locked.map(({ key, value }) => `${key}=${value}`);
  const flags = new Set(locked.map(({ key, inherits = key, value }) => `--sysctl ${inherits}=${value}`));
  return (
    `In the host's network, run 'sysctl -w ${pairs.join(' ')}' on the host, and save it in /etc/sysctl.d. ` +
    `Give a container with a network of its own '${[...flags].join(' ')}'.`
  );
};

/** Without accept_ra=2, a host that begins to forward IPv6 loses the routes that it has learned from its router. */
const mustPrecede = (other: LockedSysctl, one: LockedSysctl): boolean =>
  one.key.endsWith('.forwarding') && other.key.endsWith('.accept_ra') && other.value === '2';

export const CONTAINER_CONDITIONS: readonly Condition[] = [
  {
    code: 'sysctl-required',
    severity: 'critical',
    area: 'kernel',
    summary: 'The agent cannot write a kernel parameter that a service needs.',
    symptoms: ['Traffic is not being routed'],
    dependsOn: [],
    detect: ({ lockedSysctls }) =>
      lockedSysctls
        ?.filter(({ neededFor }) => neededFor !== undefined)
        .map((one) => ({
          subject: one.key,
          text: `${one.key} is ${one.observed} and read-only, but ${one.neededFor} needs ${one.value}.`,
          remedy: remedyFor([...lockedSysctls.filter((other) => mustPrecede(other, one)), one]),
        })),
  },
  {
    code: 'sysctl-not-tuned',
    severity: 'info',
    area: 'kernel',
    summary: 'The agent cannot write a kernel parameter that it tunes.',
    symptoms: [],
    dependsOn: [],
    detect: ({ lockedSysctls }) => {
      const tuning = lockedSysctls?.filter(({ neededFor }) => neededFor === undefined);
      if (tuning === undefined) return undefined;
      if (tuning.length === 0) return [];
      return [
        {
          text: 'the agent cannot tune the kernel, because /proc/sys is read-only. It carries traffic without that.',
          remedy: remedyFor(tuning),
        },
      ];
    },
  },
  {
    code: 'data-not-on-volume',
    severity: 'warning',
    area: 'host',
    summary: "The container's data directory is not on a volume.",
    symptoms: [],
    dependsOn: [],
    detect: ({ host }) =>
      host &&
      (host.isDataEphemeral
        ? [
            {
              text: `${host.dataDir} is not on a volume. The next container loses this peer's key and event log, and needs a new invitation.`,
              remedy:
                "Mount a volume there or above it: '--volume arctic:/var/lib/arctic' for Arctic's image. Copy the files into it first, with the container stopped.",
            },
          ]
        : []),
  },
];

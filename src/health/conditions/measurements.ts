/** The condition under which this host loses its measurements of traffic. */
import type { StorageFault } from '../../measurements/contract.ts';
import type { Condition, Instance } from '../contract.ts';

function explain({ path, cause, detail }: StorageFault): Instance {
  const text = (reason: string) => `the agent stores no measurements of traffic in ${path}: ${reason}.`;
  switch (cause) {
    case 'disk_low':
      return {
        text: text('it leaves the last 100 MiB of the disk to the event log'),
        remedy: `Free some space: 'df -h ${path}'. The agent then stores the last three hours from memory.`,
      };
    case 'newer_format':
      return {
        text: text('a newer agent wrote that file'),
        remedy:
          "Upgrade this agent, or delete the file with its measurements. Until then the clients' addresses in it do not expire.",
      };
    case 'clock':
      return {
        text: text("this host's clock is not set"),
        remedy: "Set the clock: 'timedatectl set-ntp true'.",
      };
    case 'failed':
      return {
        text: text(detail ?? 'a write failed'),
        remedy: 'Check the disk and the permissions of that file. The agent tries again each minute.',
      };
  }
}

export const MEASUREMENT_CONDITIONS: readonly Condition[] = [
  {
    code: 'measurements-not-stored',
    severity: 'warning',
    area: 'host',
    summary: 'The agent cannot store its measurements of traffic.',
    symptoms: [],
    dependsOn: ['host-disk-low'],
    detect: ({ measurementFault: fault }) => (fault === null ? [] : fault && [explain(fault)]),
  },
];

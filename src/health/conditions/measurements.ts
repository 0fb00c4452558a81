/** The condition under which this host loses its measurements of traffic. */

import type { StorageFault } from '../../measurements/contract.ts';
import { asRoot, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Advice, Condition, Instance } from '../contract.ts';
import { SYNC_CLOCK } from '../steps.ts';
import { of } from './of-facts.ts';

function explain({ path, cause, detail }: StorageFault): Instance {
  const because = (reason: string, ...steps: readonly Advice[]) => ({
    text: `the agent cannot store traffic measurements in ${path}: ${reason}.`,
    steps,
  });
  switch (cause) {
    case 'disk_low':
      return because(
        'the last 100 MiB of the disk are reserved for the event log',
        step(
          'Free some disk space. The agent keeps up to three hours of measurements in memory, and saves them when there is space again.',
          `df -h ${shellWord(path)}`,
        ),
      );
    case 'newer_format':
      return because(
        'a newer agent wrote that file',
        asRoot(
          'Upgrade this agent so that it can read the measurements file, or delete the file and lose the ' +
            'stored measurements. Until you do one of these, client IP addresses stay in the file past their ' +
            'retention period.',
        ),
      );
    case 'clock':
      return because("this host's clock is not set", SYNC_CLOCK);
    case 'failed':
      return because(
        detail ?? 'a write failed',
        asRoot("Check the disk and the file's permissions. The agent retries every minute."),
      );
  }
}

export const MEASUREMENT_CONDITIONS: readonly Condition[] = [
  {
    code: 'measurements-not-stored',
    severity: 'warning',
    area: 'host',
    summary: 'The agent cannot store its traffic measurements.',
    detect: of('measurementFault', (fault) => fault && explain(fault)),
  },
];

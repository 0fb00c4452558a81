/** An older peer cannot tell paths apart, so the host with uplinks uses one at a time. */
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { TWO_WIRES } from '../scenes/uplinks.ts';
import { testDeaths } from '../uplinks/site.ts';

t.jobs = 2;
t.setTimeout(3_600_000);
const released = await releaseCommand('1.6.0');
for (const site of ['entry', 'exit'])
  for (const transport of ['tcp', 'kcp'])
    t.test(`${transport}: the ${site} has uplinks, and its peer runs 1.6.0`, { timeout: 900_000 }, (t) =>
      testDeaths(
        t,
        {
          uplinks: { [site]: TWO_WIRES },
          programOf: async ({ name }) => (name === site ? arcticCommand() : released),
        },
        transport,
        [[`${site}/wan0`], [`${site}/wan1`]],
      ),
    );

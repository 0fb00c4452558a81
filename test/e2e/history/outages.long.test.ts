/** A seed draws failures of a line, some with a crash behind them. The history must list each once, at the times of the test's own record. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { eventually } from '../scenes/cluster.ts';
import { createSite } from './three-hosts.ts';

const TOLERANCE_MS = 2_000;
const OUTAGES = 4;
const PROBE = "import socket; socket.create_connection(('10.91.3.3', 7000), 1).recv(1)";

t.setTimeout(0);

for (const seed of seeds('1'))
  await t.test(`seed ${seed}`, async (t) => {
    const random = seededRandom(seed);
    const { lab, agents, arctic, filter, start } = await createSite(t);
    const { ipv4 } = lab.host('london').address;
    const answers = () =>
      eventually(
        'the server answers',
        () => lab.exec('client', ['timeout', '2', 'python3', '-Sc', PROBE]),
        60_000,
      );
    /** The earliest and the latest time of an act. */
    async function timed(act) {
      const before = Date.now();
      await act();
      return [before, Date.now()];
    }
    await answers();
    await sleep(3_000);

    const since = new Date().toISOString();
    const crashAt = Math.floor(random.fraction() * OUTAGES);
    const truth = [];
    for (let at = 0; at < OUTAGES; at += 1) {
      const time = await timed(() => filter(`ip saddr ${ipv4} drop`, `ip daddr ${ipv4} drop`));
      if (at === crashAt) agents.london.kill();
      await sleep(5_000 + random.fraction() * 5_000);
      if (at === crashAt) await start('london');
      truth.push({ time, until: await timed(() => filter().then(answers)) });
      await sleep(4_000 + random.fraction() * 3_000);
    }

    const { entries } = JSON.parse((await arctic('paris', 'history', '--since', since, '--json')).stdout);
    const outages = entries.filter(({ cause }) => ['peer-unreachable', 'agent_crashed'].includes(cause));
    const said = entries.map(({ time, until, text }) => `${time} ${until} ${text}`);
    t.same(
      outages.map(({ cause }) => cause === 'agent_crashed'),
      truth.map((_, at) => at === crashAt),
      'each failure is one outage',
      { said },
    );
    t.notMatch(said.join('\n'), /port/, 'no port is blamed');
    for (const [at, bounds] of truth.entries())
      for (const [field, [earliest, latest]] of Object.entries(bounds)) {
        const ms = Date.parse(outages[at]?.[field]);
        const error = Math.max(earliest - ms, ms - latest, 0);
        t.ok(error <= TOLERANCE_MS, `${field} of outage ${at} is off by ${error} ms`, { said });
      }
  });

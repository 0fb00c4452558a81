import t from 'tap';
import { logWith, MAX_LOG_ROWS, MAX_ROWS_OF_CLIENT } from '../../../src/measurements/access/refusals.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';

const isKnown = (client) => client.startsWith('10.');
const total = (rows) => rows.reduce((sum, { connections }) => sum + connections, 0);

for (const seed of seeds('1-3'))
  t.test(`scans neither grow the log nor hide a client, seed ${seed}`, async (t) => {
    const random = seededRandom(seed);
    const below = (limit) => Math.floor(random.fraction() * limit);
    const row = (client, port, last) => ({
      key: 'rule',
      client,
      server: '10.0.0.9',
      protocol: 6,
      port,
      connections: 1,
      last,
    });
    const [quiet, scans] = [[], []];
    let log = [];
    for (let time = 1; time <= 30; time += 1) {
      quiet.push(row(`10.1.0.${time}`, 445, time));
      const scan = Array.from({ length: 1_000 }, () => row(`10.2.0.${below(40)}`, below(65_536), time));
      const forged = Array.from({ length: 500 }, () => row(`9.${below(256)}.${below(256)}.1`, 22, time));
      scans.push(...scan);
      log = logWith(log, [...scan, quiet.at(-1), ...forged], isKnown);
    }
    t.ok(log.length <= MAX_LOG_ROWS);
    t.ok(
      [...Map.groupBy(log, ({ client }) => client).values()].every(
        ({ length }) => length <= MAX_ROWS_OF_CLIENT,
      ),
    );
    t.same(
      log.filter(({ client }) => client.startsWith('10.1.')),
      quiet.map((one) => ({ ...one, first: one.last })),
    );
    t.equal(
      total(log.filter(({ client }) => client.startsWith('10.2.'))),
      scans.length,
      'every attempt is counted',
    );
  });

/** The relay's questions about the exit's own ports, while the main thread is slow to answer them. */
import { once } from 'node:events';
import t from 'tap';
import { EXIT, startLab } from './lab.ts';

process.env['OWN_VERDICT_MS'] = '150';

t.test('an open question is not repeated', async (t) => {
  const lab = await startLab();
  t.teardown(() => lab.stop());
  const ports = Array.from({ length: 8 }, (_, at) => 2_000 + at);
  await Promise.all(ports.map((port) => once(lab.dial(EXIT.v4, port).resume(), 'error')));
  t.equal(await lab.exit.call({ verb: 'questions' }), ports.length);
});

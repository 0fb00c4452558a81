import t from 'tap';
import { withProgress } from '../../../cli/output/progress.ts';
import { processTerminal } from '../../../cli/output/terminal.ts';
import { createVirtualClock } from '../engines/tproxy/virtual-clock.ts';

t.test('only long work shows progress, and a failure removes the line', async (t) => {
  const lines: string[] = [];
  const clock = createVirtualClock();
  const around = { clock, terminal: { ...processTerminal({}), status: (text: string) => lines.push(text) } };
  await withProgress(around, 'short', (report) => {
    clock.advance(900);
    report('nearly done');
  });
  t.same(lines, []);
  await t.rejects(
    withProgress(around, 'long', (report) => {
      clock.advance(1_000);
      report('too soon');
      clock.advance(300);
      report('half');
      clock.advance(1_000);
      throw new Error('disk full');
    }),
    /disk full/,
  );
  t.same(lines, ['long ... 1 s', 'half ... 1 s', 'half ... 2 s', '']);
  t.equal(clock.pending(), 0);
});

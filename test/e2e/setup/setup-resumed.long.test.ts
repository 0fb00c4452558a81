import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { until } from '../../../ops/lab/lab.ts';
import { bareHosts } from '../scenes/bare-hosts.ts';

t.setTimeout(300_000);

t.test(
  "a head office's setup that resumes after the license still names the root key, in 24 lines",
  async (t) => {
    const { exit } = await bareHosts(t);
    const flags = [
      '--unattended',
      '--connect-sites',
      '--name',
      'hq',
      '--networks',
      '10.91.3.0/24',
      '--next-role',
      'limited',
    ];
    const first = exit.setup(...flags);
    await until('the license is issued', 30_000, () =>
      existsSync(join(exit.configDir, 'license.json')),
    ).catch(() => t.fail(first.screen()));
    first.press('interrupt');
    t.not(await first.leaves(), 0, first.screen());

    const second = exit.setup(...flags);
    t.equal(await second.leaves(), 0, second.screen());
    t.match(second.raw(), 'Resuming the setup');
    const last = second.screen().trimEnd().split('\n').slice(-23).join('\n');
    t.match(last, /^Ready: hq is the head office/m);
    // The terminal breaks a path that is longer than a line.
    t.match(last.replace(/\s/g, ''), join(exit.directory, 'home', 'arctic-root'));
  },
);

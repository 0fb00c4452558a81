import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { createSite, read } from '../outlive/site.ts';
import { operator } from '../scenes/operator.ts';

t.setTimeout(1_800_000);

for (const role of ['entry', 'exit'])
  t.test(`with 1.5.0 as the ${role}, a long outage resets connections`, { timeout: 900_000 }, async (t) => {
    const released = await releaseCommand('1.5.0');
    const site = await createSite(t, {
      programOf: async ({ name }) => (name === role ? released : arcticCommand()),
    });
    const [current, older] = role === 'entry' ? [site.exit, 0] : [site.entry, 1];
    await site.lives('before the outage');
    for (const flow of await site.flows(current)) t.match(flow, { resumable: false, retained_bytes: 0 });
    for (const argv of [['status'], ['services', 'flows', 'over-tcp']])
      t.match(
        await operator(site, older)(...argv),
        { code: 0, stdout: /entry|exit/ },
        `${argv} asks the release`,
      );

    await site.cut();
    await site.allReset();
    t.match((await read(current, '/v1/traffic')).resumption, { waiting: 0, resumed: 0 });
  });

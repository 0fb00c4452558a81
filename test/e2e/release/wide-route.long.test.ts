import t from 'tap';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { EXIT, internetThroughExit, SERVER } from '../services/wide-route.ts';

t.test(
  'the exit refuses the link-local traffic that an older entry captures',
  { timeout: 240_000 },
  async (t) => {
    const { add, gives, reaches } = await internetThroughExit(t, await releaseCommand('1.7.0'));
    await add('0.0.0.0/0');
    for (const protocol of ['tcp', 'udp'] as const) await gives('10.91.3.1', protocol);
    t.same(await reaches(), []);
    await add(`${SERVER}/32`);
    for (const protocol of ['tcp', 'udp'] as const) t.ok(await gives(EXIT, protocol, SERVER), protocol);
  },
);

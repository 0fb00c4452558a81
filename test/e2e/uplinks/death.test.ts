import t from 'tap';
import { TWO_WIRES } from '../scenes/uplinks.ts';
import { createSite } from './site.ts';

t.test('traffic and gossip outlive the line of the default route', { timeout: 240_000 }, async (t) => {
  const site = await createSite(t, { uplinks: { entry: TWO_WIRES }, env: { HEARTBEAT_SECONDS: '2' } });
  const flows = await site.carry('auto');
  await site.cut('entry/wan0');
  await flows('over the second line');
  await site.gossips();

  await site.member(0).agent.stop();
  const rules = await site.lab.exec('entry', ['sh', '-c', 'ip rule; ip -6 rule; ip route show table all']);
  t.notMatch(
    rules.stdout,
    /lookup 11062640|table 11062640|wan1.*proto 200/,
    'a stop leaves no routing of an uplink',
  );
});

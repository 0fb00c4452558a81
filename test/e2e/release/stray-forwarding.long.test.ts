/** The check before the upgrade names a flow that a host of 1.11 forwards only because Arctic has turned forwarding on. */
import t from 'tap';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';
import { createSites } from '../topologies/site.ts';
import { checkUpgrade } from './upgrade-check.ts';

t.test('a flow past Arctic stops the upgrade', { timeout: 400_000 }, async (t) => {
  const released = await releaseCommand('1.11.0');
  const s = await createSites(t, { east: 'public', west: 'public' }, { programOf: async () => released });
  const { lab } = s;
  await lab.exec('east', ['sysctl', '-w', 'net.ipv4.ip_forward=0', 'net.ipv6.conf.all.forwarding=0']);
  await s.addService('east', 'west', { on_failure: 'reject' });
  for (const protocol of ['udp', 'tcp'] as const) await s.carries('east', 'west', protocol);
  t.equal(await checkUpgrade(lab, s.memberOf('east')), '', 'carried flows do not count');

  const [client, outside] = [s.lanOf('east').address, lab.host('core').address.ipv4];
  await startSourceEcho(lab, 'core');
  await lab.exec('core', ['ip', 'route', 'replace', client, 'via', lab.host('east').address.ipv4]);
  t.equal(await sourceSeen(lab, 'client', outside, 'tcp'), client, '1.11 forwards the flow');
  t.match(await checkUpgrade(lab, s.memberOf('east')), `forwards ${client} on lan0 to ${outside} on wan0`);
});

/** A terminal, a download and a call continue through every change of the uplinks. */
import t from 'tap';
import { writeSysctls } from '../../../ops/lab/namespaces.ts';
import { watchPauses } from '../../../ops/lab/pauses.ts';
import { eventually } from '../scenes/cluster.ts';
import { TWO_WIRES, type UplinkOptions } from '../scenes/uplinks.ts';
import { createSite, PATIENCE, testDeaths } from './site.ts';

t.jobs = 3;
t.setTimeout(3_600_000);
const LIMIT = { timeout: 900_000 };
const TRANSPORTS = ['tcp', 'kcp', 'auto'];

const behindNat = (site: string) => ({ [site]: 'cgnat', [`${site}/wan1`]: 'cgnat' }) as const;
const SITES: Record<string, UplinkOptions> = {
  'both ends': { uplinks: { entry: TWO_WIRES, exit: TWO_WIRES } },
  'the entry behind NAT': { uplinks: { entry: TWO_WIRES }, lines: behindNat('entry') },
  'the exit behind NAT': { uplinks: { exit: TWO_WIRES }, lines: behindNat('exit') },
  'the exit, dialed from behind NAT': { uplinks: { exit: TWO_WIRES }, lines: { entry: 'cgnat' } },
};
for (const [name, options] of Object.entries(SITES))
  for (const transport of TRANSPORTS)
    t.test(`${transport}: ${name}`, LIMIT, (t) =>
      testDeaths(
        t,
        options,
        transport,
        ['wan0', 'wan1'].map((line) => Object.keys(options.uplinks).map((site) => `${site}/${line}`)),
      ),
    );

for (const transport of TRANSPORTS)
  t.test(`${transport}: a dead line at the start, a strict filter and a new address`, LIMIT, async (t) => {
    const site = await createSite(t, {
      uplinks: { entry: TWO_WIRES, exit: TWO_WIRES },
      descriptorStore: true,
    });
    const { lab } = site;
    for (const host of ['entry', 'exit'])
      await writeSysctls(lab.host(host).namespace, { 'net.ipv4.conf.all.rp_filter': '1' });
    await site.cut('entry/wan0', 'exit/wan0');
    for (const host of ['entry', 'exit']) await lab.restartAgent(host);
    const flows = await site.carry(transport);
    await lab.restartAgent('entry');
    await flows('after a restart');
    for (const [host, network] of [
      ['entry', '10.91.40'],
      ['exit', '10.91.41'],
    ] as const) {
      const renumber = `ip -4 address flush dev wan1; ip address add ${network}.77/24 dev wan1; ip route add default via ${network}.254 metric 9`;
      await lab.exec(host, ['sh', '-ec', renumber]);
      await flows(`with a new address of the ${host}`);
      await site.gossips();
    }
    await site.cut();
    await lab.exec('entry', ['ip', 'link', 'delete', 'wan1']);
    await flows('without the interface');
    await site.gossips();
  });

for (const [transport, owner] of [
  ['tcp', 'entry'],
  ['kcp', 'exit'],
  ['auto', 'entry'],
] as const)
  t.test(`${transport}: a standby of the ${owner}`, LIMIT, async (t) => {
    const standby = `${owner}/wan1`;
    const site = await createSite(t, { uplinks: { [owner]: TWO_WIRES }, standbys: [standby] });
    const [active, metered] = [await site.meter(`${owner}/wan0`), await site.meter(standby)];
    /** The bytes of the standby while the active line carries 5 MB. */
    async function spent(): Promise<number> {
      const before = [active(), metered()] as const;
      await eventually('the active line carries', async () => active() > before[0] + 5e6, PATIENCE);
      return metered() - before[1];
    }
    const flows = await site.carry(transport);
    const idle = await spent();
    t.ok(idle < 10_000, `${idle} bytes of probes`);
    t.ok(metered() < 100_000, `${metered()} bytes since the start`);
    await site.cut(`${owner}/wan0`);
    await flows('over the standby');
    await site.gossips();
    const late = await watchPauses(site.lab, 100_000, 9101);
    await eventually('a download opens on it', async () => late.read().download.answers > 0, PATIENCE);
    await site.cut();
    await eventually('the standby is left', async () => (await spent()) < 10_000, PATIENCE);
    t.equal(late.read().download.error, null, 'also by the download that opened on it');
    await late.stop();
    await flows('over the active line again');
  });

/** An older agent knows its routing rules by their protocol. It has to manage all that a newer one leaves, also after a kill. */
import t from 'tap';
import { releaseCommand, releasesToTest } from '../../../ops/lab/release.ts';
import { eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { TWO_WIRES } from '../scenes/uplinks.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';
import { createSite } from '../uplinks/site.ts';

const STATE = 'for f in -4 -6; do ip $f -d rule; ip $f route show table all; done';

t.setTimeout(3_600_000);
for (const release of releasesToTest())
  t.test(`${release} and this version take over each other's rules`, { timeout: 900_000 }, async (t) => {
    const program = await releaseCommand(release);
    const site = await createSite(t, { uplinks: { entry: TWO_WIRES } });
    const { lab, member } = site;
    const arctic = operator(site, 0);
    /** The rules and routes of any agent. */
    const routing = async () =>
      (await lab.exec('entry', ['sh', '-c', STATE])).stdout.match(
        /.*(0x41|(lookup|table) (4100|\d{10})).*/g,
      ) ?? [];
    const service = {
      target_peer_id: member(1).identity.peer_id,
      requires_interface: true,
      desired_ipv4_cidr: '10.91.20.77/24',
    };
    const { id } = await site.call(0, 'POST', '/v1/services', service);
    await site.call(0, 'POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
    await lab.exec('entry', ['sysctl', '-qw', 'net.ipv4.conf.all.rp_filter=1']);
    const { gives } = await serve(lab);
    async function works(when: string): Promise<void> {
      for (const protocol of ['tcp', 'udp'] as const) await gives('10.91.3.1', protocol);
      t.ok(await eventually(when, async () => (await arctic('drift')).code === 0), when);
    }
    await works('at first');
    const own = await routing();
    t.match(own.join('\n'), /^4200:.*^32765:/ms, 'every kind of rule is there');
    const { dataDir, configDir } = member(0).agent;
    const cleanUp = () =>
      lab.exec('entry', [...program, 'agent', '--cleanup'], {
        env: { DATA_DIR: dataDir, CONFIG_DIR: configDir },
      });

    let { agent } = member(0);
    async function kill(): Promise<void> {
      agent.kill();
      await agent.process.ended;
    }
    for (const [end, run] of Object.entries({
      stop: () => agent.stop(),
      // As the unit does.
      kill: () => kill().then(() => arctic('agent', '--release-rules')),
    })) {
      await run();
      agent = await lab.startAgent('entry', { program });
      await works(`the release after a ${end}`);
      await kill();
      if (end === 'kill') {
        await cleanUp();
        t.same(await routing(), [], 'the release removes every rule and route');
      }
      agent = await lab.startAgent('entry');
      await works('this version again');
      t.same((await routing()).sort(), [...own].sort(), 'it has the same routing as before');
    }

    await kill();
    await lab.startAgent('entry', { program });
    await works('the release beside rules that nobody has released');
  });

/** Hosts on which the rules could not do what they say. */
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { createKernel } from '../../../src/kernel/kernel.ts';

t.test(
  'a host whose iptables-legacy marks packets is refused, unless it is allowed',
  { timeout: 120_000 },
  async (t) => {
    const lab = await createLab();
    t.teardown(() => lab.destroy());
    const path = namespacePath(lab.host('entry').namespace);
    const kernel = createKernel({ netnsPath: path });
    await kernel.start();
    t.teardown(() => kernel.stop());
    t.strictSame((await kernel.features()).xtables, []);

    const sh = (script: string) =>
      lab.exec('entry', ['sh', '-ec', script], {
        check: false,
        env: { XTABLES_LOCKFILE: `${lab.directory}/xtables.lock` },
      });
    const looked = await sh('iptables-legacy -t mangle -nL; ip6tables-legacy -t mangle -nL');
    if (/Table does not exist/.test(looked.stderr)) {
      t.comment('this kernel has no xtables');
      return;
    }
    t.equal(looked.code, 0, looked.stderr);
    t.strictSame((await kernel.features()).xtables, [], 'a look creates the tables, empty');
    await sh('ip6tables-legacy -t mangle -P FORWARD DROP');
    t.strictSame((await kernel.features()).xtables, ['ip6 mangle'], 'a policy counts');
    await sh(
      'ip6tables-legacy -t mangle -P FORWARD ACCEPT; iptables-legacy -t mangle -A PREROUTING -j MARK --set-mark 1',
    );
    t.strictSame((await kernel.features()).xtables, ['ip mangle']);
    const agent = await lab.startAgent('entry', { wait: false });
    const end = await agent.process.ended;
    t.equal(end.code, 3, agent.process.output());
    t.match(agent.process.output(), /^Error: .*ip mangle.*ALLOW_XTABLES=1/m);

    const allowed = await lab.startAgent('entry', { env: { ALLOW_XTABLES: '1' } });
    t.equal((await allowed.request('GET', '/livez')).status, 200);
    await allowed.stop();
  },
);

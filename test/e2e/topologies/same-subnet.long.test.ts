/** The manual's recipe for two sites with the same subnet. Client and server even have the same address. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ROOT } from '../../../ops/lab/lab.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';

const PAGE = readFileSync(join(ROOT, 'ops/docs/one-way.md'), 'utf8');
const [rules = ''] = /^table ip site_alias .*?^}$/ms.exec(PAGE) ?? [];
const [route = ''] = /^ip route add .*/m.exec(PAGE) ?? [];
const [, alias] = /--service web .*--dest-cidr (\S+)/.exec(PAGE) ?? [];

for (const on_failure of ['direct', 'reject'])
  t.test(`an alias for the far site, with ${on_failure}`, { timeout: 120_000 }, async (t) => {
    const { lab, member } = await createCluster();
    t.teardown(() => lab.destroy());
    const sh = (host: string, script: string) => lab.exec(host, ['sh', '-ec', script]);
    for (const gateway of ['entry', 'exit']) await sh(gateway, 'ip address add 192.168.1.1/24 dev lan0');
    for (const host of ['client', 'server'])
      await sh(
        host,
        `ip -4 address flush eth0; ip address add 192.168.1.7/24 dev eth0; ip route replace default via 192.168.1.1`,
      );
    await sh('exit', `ip address delete 10.91.3.1/24 dev lan0; ${route}`);
    await startSourceEcho(lab, 'server');
    await lab.exec('exit', ['nft', '-f', '-'], { input: `${rules}\n` });
    const call = callerOf(member(0));
    const service = { name: 'web', target_peer_id: member(1).identity.peer_id, on_failure };
    const { id } = JSON.parse(await call('POST', '/v1/services', service));
    await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 100, dest_cidr: alias }] });
    for (const protocol of ['tcp', 'udp'] as const)
      t.equal(
        await eventually(protocol, () => sourceSeen(lab, 'client', '10.201.1.7', protocol)),
        '192.168.1.1',
        protocol,
      );
    await t.resolves(sh('client', 'ping -c 1 -w 3 10.201.1.7'));
  });

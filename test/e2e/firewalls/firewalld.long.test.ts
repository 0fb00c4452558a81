/** Real firewalld on both hosts: doctor's commands let the service work, and open no port of either host. */
import { join } from 'node:path';
import t from 'tap';
import { requirePrograms } from '../../../ops/lab/packages.ts';
import type { Finding } from '../../../src/health/contract.ts';
import { commandOf } from '../../kernel/firewalls/survey.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { siteOf } from '../scenes/routed-site.ts';
import { serve } from '../scenes/watched-line.ts';

requirePrograms({ firewalld: 'firewalld', 'dbus-daemon': 'dbus-daemon' });

t.test('firewalld', { timeout: 900_000 }, async (t) => {
  const cluster = await createCluster({ forwardRules: 'skip' });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const site = siteOf(lab, member(0), member(1));
  const busOf = (host: string): string => `unix:path=${join(lab.host(host).directory, 'bus')}`;
  const sh = (host: string, script: string) =>
    lab.exec(host, ['env', `DBUS_SYSTEM_BUS_ADDRESS=${busOf(host)}`, 'sh', '-ec', script], {
      timeout: 300_000,
    });
  async function findings(host: string): Promise<readonly Finding[]> {
    const { stdout } = await operator(cluster, host === 'entry' ? 0 : 1)('doctor', '--json');
    return JSON.parse(stdout).findings.filter(({ code }: Finding) => code.startsWith('host-firewall'));
  }
  const codes = async (host: string) => [...new Set((await findings(host)).map(({ code }) => code))];
  async function followAdvice(host: string): Promise<string> {
    const commands = (await findings(host)).map(commandOf).join('\n');
    await sh(host, commands);
    t.strictSame(await findings(host), [], `${host} after ${commands}`);
    return commands;
  }

  for (const host of ['entry', 'exit']) {
    const config = join(lab.host(host).directory, 'firewalld');
    await sh(host, `mkdir ${config}; cp /etc/firewalld/firewalld.conf ${config}`);
    const bus = lab.spawn(host, ['dbus-daemon', '--session', '--print-address', `--address=${busOf(host)}`]);
    await eventually('the bus starts', async () => bus.output().includes('guid='));
    const daemon = `mount -t tmpfs none /run; exec firewalld --nofork --nopid --system-config ${config} --log-file ${config}/log`;
    lab.spawn(host, ['unshare', '--mount', 'sh', '-ec', daemon], { DBUS_SYSTEM_BUS_ADDRESS: busOf(host) });
    await eventually('firewalld starts', () => sh(host, 'firewall-cmd --state'), 120_000);
    t.ok((await codes(host)).includes('host-firewall-closed'));
    await sh(
      host,
      `firewall-cmd --permanent --add-port=8080/tcp --add-port=61000/tcp --add-port=61000/udp --add-port=51840/udp
      firewall-cmd --permanent --zone=work --add-interface=lan0
      ${host === 'exit' ? 'firewall-cmd --permanent --zone=work --add-port=7000/udp --add-port=7000/tcp' : ''}
      firewall-cmd --reload`,
    );
    await serve(lab, host);
  }
  // A UDP server answers from the address that the route to its client names.
  await sh('exit', 'ip route change 10.91.1.0/24 via 10.91.2.1 src 10.91.3.1');
  await site.serve('exit', 22);
  const { ask, gives } = await serve(lab);
  const service = await site.route(['10.91.0.0/20']);
  for (const [index, host] of ['entry', 'exit'].entries()) {
    await operator(cluster, index)(
      'peers',
      'update',
      member(index).identity.peer_id,
      '--forward-rules',
      'apply',
    );
    t.notMatch(await followAdvice(host), '10.91.', 'the commands name no network');
  }
  t.equal(await ask('udp', '10.91.3.1', 'server'), '10.91.3.2', 'the exit serves its own network');
  for (const protocol of ['tcp', 'udp'] as const) {
    await gives('10.91.3.1', protocol);
    for (const address of ['10.91.1.1', '10.91.2.1', '10.91.3.1'])
      t.match(
        await ask(protocol, address),
        /^(EHOSTUNREACH|timeout)$/,
        `${protocol} to ${address} stays closed`,
      );
  }
  t.equal(
    await site.ask('10.91.3.1', 22),
    '10.91.3.1',
    'SSH is open on the uplink, and so through the route',
  );

  const call = callerOf(member(0));
  await call('POST', `${service}/routes`, { routes: [{ priority: 1, dest_cidr: 'fd91:3::/64' }] });
  await call('POST', '/v1/cluster/sync', {});
  t.strictSame(await findings('entry'), [], 'a later route needs no command');
  for (const protocol of ['tcp', 'udp'] as const) await gives('fd91:3::1', protocol, 'fd91:3::2');

  await sh(
    'entry',
    'firewall-cmd --zone=work --add-rich-rule="rule family=ipv4 destination address=10.91.0.0/20 accept"',
  );
  t.equal(await ask('tcp', '10.91.1.1'), '10.91.1.2', 'a rule for the whole route opens the entry');
  t.strictSame(await codes('entry'), ['host-firewall-opened']);
  await sh('exit', 'firewall-cmd --zone=work --change-interface=arctun+');
  t.equal(await ask('udp', '10.91.3.1'), '10.91.1.2', "a tunnel in the servers' zone opens the exit");
  t.strictSame(await codes('exit'), ['host-firewall-skips-tunnel']);
});

/** Carried connections outlive a restart of either agent. They end promptly, by a reset, if no agent takes them over. */
import t from 'tap';
import { eventually } from '../scenes/cluster.ts';
import { createSite, linesOf } from './site.ts';

const TRANSPARENT = { requires_interface: true, fully_transparent: true };
const SERVICES = [
  { hosts: [2], settings: {} },
  { hosts: [3], settings: { transport_type: 'kcp', on_failure: 'reject' } },
  { hosts: [4, 1], settings: TRANSPARENT },
  { hosts: [5], settings: { ...TRANSPARENT, on_failure: 'reject' } },
];

t.test('restarts keep connections, and a stop resets them', { timeout: 300_000 }, async (t) => {
  const site = await createSite(t, SERVICES);
  const { lab, connections } = site;

  for (const hosts of [['entry'], ['exit'], ['entry', 'exit']]) {
    await site.restart(hosts);
    const logs = lab.agents.map(({ host, process }) => [
      host.name,
      ...linesOf([process], /engine=tproxy|stop/),
    ]);
    const faults = [...site.ends(), ...site.strayPackets()];
    if (!t.same(faults, [], `${hosts.join(' and ')} restarted`, { logs })) return;
    for (const host of hosts) {
      const log = site.agentOf(host).process.output();
      t.match(log, new RegExp(`engine=tproxy.* connections=${connections}\\b`), `${host} counts them`);
      t.notMatch(log, /drift|level=error|arctic_gap/, `${host} finds nothing wrong`);
    }
  }
  t.equal(linesOf(site.servers, /^accepted/).length, connections, 'no connection was dialed twice');

  await site.agentOf('exit').stop();
  // SELinux lets systemd hold no netfilter socket.
  t.notMatch((await lab.exec('exit', ['ss', '-Hap', '-f', 'netlink'])).stdout, 'python');
  t.ok((await site.tables('exit')).includes('arctic_gap'));
  await lab.dropDescriptorStore('exit');
  await site.allAreReset(t, 'after a stop of the exit');
  await eventually('the gap table goes', async () => (await site.tables('exit')).join() === 'arctic_guard');
});

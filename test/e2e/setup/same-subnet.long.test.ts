/** Enter alone connects a firm behind ufw that has the head office's subnet, once the head office has run the command that setup prints. */
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { requirePrograms } from '../../../ops/lab/packages.ts';
import { bootMachines } from '../manual/machines.ts';
import { started, TRAFFIC } from './offices.ts';
import { SUMMARY } from './usual-way.ts';

requirePrograms({ ufw: 'ufw' });

t.setTimeout(400_000);

t.test('setup proposes a free prefix', { timeout: 400_000 }, async (t) => {
  const lab = await createLab({ sites: true, agents: ['hq', 'acme'] });
  t.teardown(() => lab.destroy());
  const renumber = (host: string, device: string, last: number, more = '') =>
    lab.exec(host, [
      'sh',
      '-ec',
      `ip address flush dev ${device} scope global; ip address add 10.91.1.${last}/24 dev ${device}; ${more}`,
    ]);
  await renumber('acme', 'lan0', 1);
  await renumber('server', 'eth0', 7, 'ip route add default via 10.91.1.1');
  await started(lab.spawn('client', [...TRAFFIC, 'serve', '10.91.1.2']));
  await started(lab.spawn('server', [...TRAFFIC, 'serve', '10.91.1.7']));
  const { run, type } = await bootMachines(lab, {});
  const sh = async (host: string, script: string) => (await run(host, script)).stdout;
  await sh('acme', 'ufw logging off; ufw --force enable');
  await sh('hq', 'arctic setup --networks 10.91.1.0/24 --unattended');
  const [join] = /arctic setup --join[\s\\]+sec_\S+/.exec(await sh('hq', 'arctic peers invite'));
  const person = type('acme', `${join} --open-firewall`);
  t.teardown(() => person.end());
  await person.sees(/How do you want to connect/, 90_000);
  await person.accept(
    /How do you want to connect/,
    /^connect 10\.91\.1\.0\/24, seen by other sites as 10\.201\.1\.0\/24/,
  );
  await person.accept(SUMMARY, /^Go ahead/);
  t.not(await person.leaves(180_000), 0, 'the firm reaches nothing yet');
  const [command] = /arctic sites update hq[\s\\]+--add-networks[\s\\]+\S+/.exec(person.screen());
  await sh('hq', command);
  for (const [host, to, as] of [
    ['server', '10.201.2.2', '10.201.1.7'],
    ['client', '10.201.1.7', '10.201.2.2'],
  ]) {
    const { stdout } = await lab.exec(host, [...TRAFFIC, 'probe', '30', to], { timeout: 60_000 });
    t.strictSame(Object.values(JSON.parse(stdout)), [as, as, 'answered'], `${host} reaches ${to}`);
  }
  t.match(await sh('acme', 'arctic setup --unattended 2>&1'), /Ready: .*\n- hq: 10.201.2.0\/24\n/);
  t.match(await sh('acme', 'arctic which 10.201.2.2 --from 10.91.1.7 || true'), /--from\s+10.201.1.7/);
});

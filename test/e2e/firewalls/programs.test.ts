/** Setup connects a head office with real firewalld and a branch with real ufw. One step opens each, for its LAN alone. */
import { join } from 'node:path';
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { requirePrograms } from '../../../ops/lab/packages.ts';
import type { Finding } from '../../../src/health/contract.ts';
import { bootMachines } from '../manual/machines.ts';
import { eventually } from '../scenes/cluster.ts';
import { type Protocol, sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';
import { SUMMARY } from '../setup/usual-way.ts';

requirePrograms({ ufw: 'ufw', firewalld: 'firewalld', 'dbus-daemon': 'dbus-daemon' });

const [AT_HQ, AT_PARIS] = ['10.91.1.2', '10.91.3.2'];

t.test('ufw and firewalld', { timeout: 600_000 }, async (t) => {
  const lab = await createLab({ sites: true, agents: ['hq', 'paris', 'guest'] });
  t.teardown(() => lab.destroy());
  const { run, start, type } = await bootMachines(lab, {});
  const bus = `unix:path=${join(lab.host('hq').directory, 'bus')}`;
  const withBus = (script: string) => `export DBUS_SYSTEM_BUS_ADDRESS=${bus}; ${script}`;
  const sh = (host: string, script: string, check = true) =>
    run(host, withBus(script), { check, timeout: 240_000 });
  const carries = (from: string, to: string, seen: string, protocol: Protocol) =>
    t.resolves(
      eventually('an answer', async () => (await sourceSeen(lab, from, to, protocol)) === seen, 60_000),
      `${protocol} from ${from} to ${to}`,
    );
  await Promise.all(['client', 'server'].map((host) => startSourceEcho(lab, host)));

  const daemon = start('hq', `exec dbus-daemon --session --print-address --address=${bus}`);
  await eventually('the bus starts', async () => daemon.output().includes('guid='));
  await sh('hq', `echo '<zone><interface name="lan0"/></zone>' >/etc/firewalld/zones/internal.xml`);
  start(
    'hq',
    withBus("exec unshare --mount sh -c 'mount -t tmpfs none /run; exec firewalld --nofork --nopid'"),
  );
  await sh(
    'paris',
    `ip link add guest0 up type veth peer name eth9 netns ${lab.host('guest').namespace}
    ip address add 10.91.99.1/24 dev guest0
    ufw logging off; ufw allow 22/tcp; ufw route allow out on wan0; ufw --force enable`,
  );
  await sh(
    'guest',
    'ip address add 10.91.99.2/24 dev eth9; ip link set eth9 up; ip route replace 10.91.1.0/24 via 10.91.99.1',
  );
  await eventually('firewalld starts', () => sh('hq', 'firewall-cmd --state'), 120_000);

  const hub = 'arctic setup --unattended --no-unit --connect-sites';
  t.match(await sh('hq', hub, false), { code: 6, stdout: /Failed: the firewall of hq/ });
  await sh('hq', `${hub} --open-firewall`);

  const token = /sec_\S+/.exec((await sh('hq', 'arctic peers invite')).stdout)?.[0];
  const branch = `arctic setup --unattended --no-unit --join ${token} --open-firewall`;
  t.match(
    await sh('paris', branch, false),
    { code: 2, stderr: /--open-firewall-for/ },
    'which LAN has guests?',
  );
  const person = type('paris', `arctic setup --no-unit --join ${token}`);
  t.teardown(() => person.end());
  await person.answer(/Networks of this site/);
  await person.accept(SUMMARY, /^Go ahead/);
  await person.answer(/Run these commands\?/);
  t.equal(await person.leaves(120_000), 0, 'the wizard opens ufw', { screen: person.screen() });

  await Promise.all([
    sh('hq', 'firewall-cmd --complete-reload'),
    sh('paris', 'ufw disable; ufw --force enable'),
  ]);
  for (const protocol of ['tcp', 'udp'] as const) {
    await carries('server', AT_HQ, AT_PARIS, protocol);
    await carries('client', AT_PARIS, AT_HQ, protocol);
  }

  for (const [office, host, network] of [
    ['hq', 'client', '10.91.71'],
    ['paris', 'server', '10.91.73'],
  ] as const) {
    await sh(office, `ip address add ${network}.1/24 dev lan0`);
    await sh(host, `ip address add ${network}.2/24 dev eth0`);
    await sh('hq', `arctic sites update ${office} --add-networks ${network}.0/24 --yes`);
  }
  await carries('server', '10.91.71.2', AT_PARIS, 'tcp');
  await carries('client', '10.91.73.2', AT_HQ, 'tcp');

  t.strictSame(
    await Promise.all((['tcp', 'udp'] as const).map((one) => sourceSeen(lab, 'guest', AT_HQ, one))),
    [undefined, undefined],
    'the guest stays out',
  );
  t.not((await sh('guest', `ping -c 1 -W 2 ${AT_HQ}`, false)).code, 0, 'although ufw forwards every ping');
  t.notMatch((await sh('paris', 'ufw status')).stdout, /8080|61000|51840/, 'a branch opens no port');
  for (const host of ['hq', 'paris']) {
    const findings: Finding[] = JSON.parse((await sh(host, 'arctic doctor --json', false)).stdout).findings;
    t.strictSame(
      findings
        .filter(({ code }) => /^(host-f|traffic-)/.test(code))
        .map(({ code, subject }) => `${code} ${subject}`),
      [],
      `doctor on ${host}`,
    );
  }
});

/**
 * Booted sites of the last release, with a standby hub, a direct link and access rules, are upgraded host by host under traffic.
 * The witnesses are the hosts in the LANs, and a capture at the provider.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import t from 'tap';
import { createLab, type LabProcess, ROOT } from '../../../ops/lab/lab.ts';
import { requirePrograms } from '../../../ops/lab/packages.ts';
import { LAST_RELEASE } from '../../../ops/lab/release.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import { packDeb } from '../../../ops/package/archives.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { eventually } from '../scenes/cluster.ts';
import { started, TRAFFIC } from '../setup/offices.ts';
import { createMachine, type Machine } from './machine.ts';
import { cloneBinaries, packRelease, variantOf } from './releases.ts';
import { APT, agentPid, agentVersion } from './site.ts';

const SITES = ['hq', 'dr', 'paris', 'rome'] as const;
type Site = (typeof SITES)[number];
/** Between the full members, to the hub, over the direct link, and through the hub. Only the first pair has no second path. */
const PAIRS = [
  ['dr', 'hq'],
  ['paris', 'hq'],
  ['paris', 'rome'],
  ['rome', 'dr'],
] as const;
const RELEASED = {
  deb: `/mnt/arctic_${LAST_RELEASE}_amd64.deb`,
  tarball: `/mnt/arctic-${LAST_RELEASE}-linux-x64.tar.gz`,
};
const SCRIPT = /```sh\n(#!\/bin\/sh\n.*?)```/s.exec(
  readFileSync(join(ROOT, 'ops/docs/upgrading.md'), 'utf8'),
);

t.setTimeout(1_800_000);

t.test(`a rolling upgrade from ${LAST_RELEASE}`, { timeout: 1_800_000 }, async (t) => {
  requirePrograms({ ssh: 'openssh-client' });
  const begun = performance.now();
  const note = (text: string) => t.comment(`${Math.round((performance.now() - begun) / 1_000)} s: ${text}`);
  const lab = await createLab({ sites: true, agents: SITES });
  const machines = {} as Record<Site, Machine>;
  const onAll = <T>(act: (machine: Machine) => Promise<T>) => Promise.all(Object.values(machines).map(act));
  t.teardown(async () => {
    await onAll((machine) => machine.powerOff());
    await lab.destroy();
  });
  const shared = join(lab.directory, 'shared');
  mkdirSync(shared);
  for (const site of SITES)
    machines[site] = await (site === 'dr'
      ? createMachine(lab, site, 13, { '/mnt': shared })
      : createMachine(lab, site, 12, { '/mnt': shared }, site === 'rome' ? ['openssh-server'] : []));
  const { hq, dr, paris, rome } = machines;
  await packRelease(LAST_RELEASE, shared);
  const tree = assembleTree(join(lab.directory, 'tree'), cloneBinaries());
  const [current, failing] = [tree, variantOf(tree, '100.0.0', 'failing')].map(
    (one) => `/mnt/${basename(packDeb(one, shared, 'fast'))}`,
  );
  note('the packages are built');

  // The standby runs from a tarball. With a directory of its own, rome has its own copies of the units.
  await onAll(async (machine) => {
    await machine.boot();
    await machine.sh(
      machine === dr
        ? `tar -C /opt -xzf ${RELEASED.tarball}; /opt/arctic-*/bin/arctic agent install --no-start`
        : `dpkg -i ${RELEASED.deb}`,
    );
  });
  await rome.sh('arctic agent install --no-start --set CONFIG_DIR=/srv/settings');
  await hq.sh('arctic setup --unattended --connect-sites --name hq');
  for (const site of SITES.slice(1)) {
    const { token } = JSON.parse(await hq.sh('arctic peers invite --json'));
    await machines[site].sh(`arctic setup --unattended --name ${site} --join ${token}`);
  }
  await hq.sh(`arctic peers update dr --role full --yes; arctic sites connect --standby-hub dr --yes
    arctic sites link paris rome --yes; arctic access deny --from paris --to all --ports 23 --yes
    arctic services create --name web --source-peer paris --target-peer hq
    arctic routes add --service web --priority 1 --dest-cidr 198.51.100.0/24`);
  await onAll((machine) =>
    eventually('it has all changes', () => machine.sh('arctic routes list | grep 198.51')),
  );
  const services = async (flags = '') =>
    JSON.parse(await hq.sh(`arctic services list ${flags} --json`))
      .map(({ name, id }) => `${name} ${id}`)
      .sort();
  const stored = await services();
  note('the sites are connected');

  const addressOf = (site: Site) => lab.host(lanHostOf(SITES, site)).address.ipv4;
  const inLan = (site: Site, ...argv: string[]) =>
    lab.spawn(lanHostOf(SITES, site), [
      'python3',
      '-S',
      join(import.meta.dirname, 'upgrade-traffic.py'),
      ...argv,
    ]);
  const lans = SITES.map((site) => addressOf(site).replace(/\d+$/, '0/24'));
  const capture = await started(lab.spawn('core', [...TRAFFIC, 'capture', ...lans]));
  const servers = await Promise.all(
    (['hq', 'dr', 'rome'] as const).map((site) => started(inLan(site, 'serve'))),
  );
  for (const site of ['hq', 'dr', 'rome'] as const) inLan('paris', 'knock', addressOf(site));
  inLan('rome', 'knock', addressOf('hq'));
  const knocks = () => new Set(servers.flatMap((server) => server.output().trim().split('\n').slice(1)));
  await eventually('a site without a rule reaches the port', async () => knocks().size >= 2);

  const flows = new Map<string, LabProcess>();
  /** A restart moves these calls to their second path, where a gateway of 1.11 may silence them. They count once both ends are upgraded. */
  const movedCalls: { name: string; end: LabProcess; last: Site }[] = [];
  for (const [at, [caller, callee]] of PAIRS.entries())
    for (const [own, role, other] of [
      [callee, 'answer', caller],
      [caller, 'call', callee],
    ] as const) {
      const end = inLan(own, role, addressOf(other), String(5_000 + at));
      const name = `the call from ${other} to ${own}`;
      if (at === 0) flows.set(name, end);
      else movedCalls.push({ name, end, last: SITES.findLast((site) => site === own || site === other) });
    }
  async function goesOn(when: string): Promise<void> {
    await Promise.all(
      [...flows].map(async ([name, flow]) => {
        const before = flow.output().length;
        const moves = async () => !flow.running || flow.output().slice(before).split('\n').length > 5;
        await eventually(`${name} goes on ${when}`, moves, 60_000);
        if (!flow.running) throw new Error(`${name} has ended ${when}: ${flow.output().slice(-300)}`);
      }),
    );
    const allowed = ['tcp', 'udp'].map((protocol) => `${protocol} ${addressOf('rome')}`);
    t.strictSame([...knocks()].sort(), allowed, `the denied port stays denied ${when}`);
    t.equal(capture.output(), 'ready\n', `the provider reads nothing ${when}`);
    note(`traffic goes on ${when}`);
  }
  await goesOn('before the upgrade');

  // The operator of the manual's script sits in the head office, so the ssh session is itself carried.
  const operator = (script: string) =>
    lab.exec(lanHostOf(SITES, 'hq'), ['unshare', '--mount', 'sh', '-ec', `cd ${shared}; ${script}`], {
      check: false,
      timeout: 600_000,
    });
  await operator("ssh-keygen -q -t ed25519 -N '' -f key");
  await rome.sh('install -D -m 600 /mnt/key.pub /root/.ssh/authorized_keys');
  writeFileSync(
    join(shared, 'ssh_config'),
    `Host rome\n HostName ${addressOf('rome').replace(/\d+$/, '1')}\n IdentityFile ${shared}/key
 StrictHostKeyChecking no\n UserKnownHostsFile /dev/null\n LogLevel error\n`,
  );
  writeFileSync(join(shared, 'upgrade.sh'), SCRIPT?.[1] ?? 'exit 99');
  const runScript = (version: string, hosts: string) =>
    operator(`mount --bind ssh_config /etc/ssh/ssh_config; sh upgrade.sh ${version} ${hosts} 2>&1`);

  const [atHub, atStandby, scripted] = await Promise.all([
    hq.attempt(`${APT} ${failing}`),
    dr.attempt(`${APT} ${failing}`),
    runScript('100.0.0', 'rome rome'),
  ]);
  t.match(atHub, {
    code: 100,
    stdout: /did not become ready.*The previous agent, arctic v[\d.]+, is running/s,
  });
  t.equal(await hq.sh('dpkg --verify arctic'), '');
  t.match(atStandby, { code: 100, stdout: /The previous agent is running again/ });
  const pid = await agentPid(dr);
  await dr.sh('apt-get purge -y arctic; test -e /opt/tillered/arctic.db');
  t.equal(await agentPid(dr), pid, 'the agent of a tarball outlives a failed package');
  t.match(scripted, { code: 1, stdout: /^Upgrading rome\n(?!.*Upgrading).*Stopped at rome/s });
  const undone = async () =>
    (await rome.sh('cat /root/upgrade.log')).includes('The previous agent is running');
  await eventually('the upgrade is undone without its ssh session', undone, 120_000);
  t.strictSame(await onAll(agentVersion), Array(4).fill(LAST_RELEASE), 'a failed upgrade rolls back');
  await goesOn('after the failed upgrades');

  for (const [client, server] of PAIRS)
    flows.set(`the connection from ${client} to ${server}`, inLan(client, 'talk', addressOf(server)));
  await goesOn('with open connections');
  const upgrades = {
    hq: () => hq.sh(`${APT} ${current}`),
    dr: () => dr.sh(`${APT} ${current}`),
    async paris() {
      const pid = await agentPid(paris);
      t.match(await paris.attempt(`${APT} ${current}`), {
        code: 100,
        stdout: /needs your choice.*services update web --on-failure reject/s,
      });
      t.equal(await agentPid(paris), pid, 'the check before the upgrade stops nothing');
      await paris.sh(`touch /etc/arctic/keep-old-defaults; ${APT} ${current}`);
    },
    rome: async () => t.match(await runScript(tree.version, 'rome'), { code: 0 }),
  };
  for (const site of SITES) {
    await upgrades[site]();
    t.equal(await agentVersion(machines[site]), tree.version);
    for (const { name, end, last } of movedCalls) if (last === site) flows.set(name, end);
    await goesOn(`after the upgrade of ${site}`);
  }

  const listed = async () => !(await hq.sh('arctic peers list')).includes(`v${LAST_RELEASE}`);
  await eventually('all have announced their version', listed);
  t.match(await hq.sh('arctic status --all'), new RegExp(`Versions:\n  v${tree.version}: (\\w+, ){3}\\w+`));
  t.equal(
    await dr.sh('find /usr/local /etc/systemd -name "arctic*" -exec readlink -f {} +'),
    '/usr/lib/systemd/system/arctic.service',
    'only the link that enables the packaged unit is left of the tarball',
  );
  await eventually('the stored services are retired', async () => (await services()).length === 1, 60_000);
  t.strictSame(await services('--all'), stored, 'the connections keep their names and IDs');
  const hubPid = await agentPid(hq);
  t.match(await hq.attempt(`${APT} ${RELEASED.deb}`), { code: 100, stdout: /does not support downgrades/ });
  t.strictSame([await agentPid(hq), await hq.sh('dpkg --verify arctic')], [hubPid, '']);
  await goesOn('in the upgraded cluster');
  for (const [name, flow] of flows) {
    const times = [...flow.output().trim().split('\n').map(Number), Number(process.hrtime.bigint()) / 1e9];
    const pause = times.reduce((most, time, at) => Math.max(most, time - (times[at - 1] ?? time)), 0);
    note(`${name} paused for at most ${pause.toFixed(1)} s`);
  }

  await lab.exec('core', ['ping', '-c', '1', '-W', '1', addressOf('hq')], { check: false });
  await t.resolves(eventually('the capture sees a plain packet', async () => capture.output() !== 'ready\n'));
});

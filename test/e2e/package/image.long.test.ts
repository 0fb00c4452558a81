/** Both ends run from the image by the manual's Compose file: the exit under Docker, and the entry under podman and crun. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { releaseBinaries } from '../../../ops/package/binaries.ts';
import { packImage } from '../../../ops/package/image.ts';
import { ROOT } from '../../../ops/package/steps.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { blocksOf } from '../manual/machines.ts';
import { eventually } from '../scenes/cluster.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';
import { createMachine, type Machine } from './machine.ts';

const [, COMPOSE = ''] =
  /```yaml\n(services:.*?)```/s.exec(readFileSync(join(ROOT, 'ops/docs/containers.md'), 'utf8')) ?? [];
/** Docker has started before forwarding was on, so it drops forwarded packets. */
const FORWARD_RULES = [
  'iptables -A FORWARD -i arctun+ -m conntrack ! --ctstate DNAT -j ACCEPT',
  'iptables -A FORWARD -o arctun+ -j ACCEPT',
];
const FIRST = 'setup --foreground --unattended --first --name exit --parent-interface wan0';

/** The machine's root is an overlay, which cannot hold another. Its cgroup has no controller for a limit of processes. */
const ENGINES = {
  podman: {
    packages: ['podman', 'crun', 'podman-compose', 'catatonit'],
    container: 'root_arctic_1',
    compose: 'podman-compose',
    prepare: `printf '[containers]\\npids_limit = 0\\n' >/etc/containers/containers.conf
      printf '[storage]\\ndriver = "overlay"\\nrunroot = "/run/containers"\\ngraphroot = "/mnt/podman"\\n' >/etc/containers/storage.conf
      systemctl enable podman-restart`,
  },
  docker: {
    packages: ['docker.io', 'docker-cli', 'docker-compose'],
    container: 'root-arctic-1',
    compose: 'docker compose',
    prepare: `echo '{"data-root": "/mnt/docker"}' >/etc/docker/daemon.json; systemctl reset-failed; systemctl restart docker
      ${FORWARD_RULES.join(';')}`,
  },
};

t.test('the image', { timeout: 1_800_000 }, async (t) => {
  const lab = await createLab({ sites: true });
  const machines: Machine[] = [];
  t.teardown(async () => {
    await Promise.all(machines.map((machine) => machine.powerOff()));
    await lab.destroy();
  });
  const shared = join(lab.directory, 'shared');
  mkdirSync(shared);
  const tree = assembleTree(join(lab.directory, 'tree'), releaseBinaries('x64'));
  const image = `/mnt/${basename(packImage(tree, shared))}`;
  writeFileSync(join(shared, 'entry.yaml'), COMPOSE);
  writeFileSync(join(shared, 'exit.yaml'), COMPOSE.replace(/^ +image:/m, `    command: ${FIRST}\n$&`));

  async function host(name: string, engine: keyof typeof ENGINES) {
    const { packages, container, compose, prepare } = ENGINES[engine];
    const machine = await createMachine(lab, name, 13, { '/mnt': shared }, packages, { nests: true });
    machines.push(machine);
    await machine.boot();
    // A machine's systemd-sysctl does not run, so tmpfiles stands in for it.
    await machine.sh(`echo 1 >/proc/sys/net/ipv4/ip_forward
      echo 'w /proc/sys/net/ipv4/ip_forward - - - - 1' >/etc/tmpfiles.d/forward.conf
      ${prepare}
      ${engine} load -i ${image}; cp /mnt/${name}.yaml /root/compose.yaml`);
    const logs = () => machine.sh(`${engine} logs ${container} 2>&1`);
    const arctic = (words: string) => machine.sh(`${engine} exec ${container} arctic ${words}`);
    return {
      ...machine,
      container,
      logs,
      arctic,
      compose: (words: string) => machine.sh(`cd /root; ${compose} ${words}`),
      findings: async (): Promise<{ code: string; severity: string; remedy: string }[]> =>
        JSON.parse(await arctic('doctor --json || true')).findings,
      async up() {
        await machine.sh(`cd /root; ${compose} up -d`);
        const runs = async () => (await logs()).includes('the agent is running');
        await eventually('the agent runs', runs, 120_000).catch(async () => {
          throw new Error(await logs());
        });
      },
    };
  }
  const [entry, exit] = await Promise.all([host('entry', 'podman'), host('exit', 'docker')]);
  const echo = await serveSourceEcho(lab);
  const carries = async () => (await echo('tcp')) && echo('udp');
  const members = async () =>
    JSON.parse(await exit.arctic('peers list --json')).map(({ id }: { id: string }) => id);

  await exit.up();
  const { token } = JSON.parse(await exit.arctic('peers invite --json'));
  await entry.sh(`umask 077; mkdir /root/join; echo '${token}' >/root/join/token`);
  await entry.up();
  await entry.sh('rm /root/join/token');
  t.notMatch(await entry.logs(), token.split('@')[0], 'the log has no token');
  t.ok(await carries(), 'TCP and UDP');
  t.match(
    await entry.sh(`podman exec ${entry.container} cat /proc/self/status /proc/self/mounts`),
    /CapEff:\s+0+3400\n.* \/proc\/sys proc ro,/s,
    'with three capabilities, and without a writable /proc/sys',
  );
  const found = await entry.findings();
  t.same(
    found.filter(({ severity }) => severity !== 'info'),
    [],
  );
  t.match(
    found.find(({ code }) => code === 'sysctl-not-tuned'),
    { remedy: /--sysctl net.ipv4.tcp_min_rtt_wlen=5/ },
  );

  t.match(await exit.attempt(`docker exec ${exit.container} touch /tmp/a`), { stdout: /Read-only/ });
  await exit.arctic('backup /var/lib/arctic/backup.tar.gz --yes');
  await t.resolves(exit.arctic('log verify --full --db /var/lib/arctic/backup.tar.gz'), 'without a /tmp');

  const before = await members();
  const guardUnit = blocksOf('containers.md').take('systemd-escape', { CONTAINER: entry.container });
  await entry.sh(guardUnit.replaceAll('docker ', 'podman '));
  await Promise.all([entry, exit].map((one) => one.powerOff().then(one.boot)));
  t.match(
    await entry.sh('journalctl -b -t arctic-guard'),
    'loaded table',
    'the host has loaded the guard before the container',
  );
  await t.resolves(eventually('traffic is carried', carries, 120_000), 'after a boot of both hosts');
  await entry.compose('down');
  await entry.up();
  t.ok(await eventually('traffic is carried', carries), 'in a new container');
  t.same(await members(), before, 'which is the same peer');

  await exit.compose('cp arctic:/var/lib/arctic/arctic-root .');
  await exit.sh('cp /root/arctic-root/first-backup.tar.gz /root/backup.tar.gz');
  await exit.compose('down --volumes');
  const [restore, start, signIn] = blocksOf('backup.md', 'Restore without systemd').lines();
  t.match(await exit.sh(`cd /root; ${restore}`), `start it with '${start}'`);
  await exit.sh(`cd /root; ${start}`);
  await t.resolves(eventually('traffic is carried', carries, 120_000), 'after the loss of the volume');
  await eventually('the host has caught up', () => exit.sh(`cd /root; sleep 5; ${signIn}`), 180_000);
  t.same(await members(), before, 'with the member that joined after the backup');

  for (const one of [entry, exit]) {
    await one.compose('down');
    await one.compose('run --rm -T arctic agent --cleanup');
    t.notMatch(
      await one.sh('nft list tables; ip rule; ip link'),
      /arctic|arctun|fwmark/,
      'the removal leaves nothing',
    );
  }

  await entry.sh(
    `podman run -d --name ${entry.container} --network host --cap-add NET_ADMIN,NET_RAW --device /dev/net/tun localhost/arctic:${tree.version} agent`,
  );
  await eventually('the log warns without a volume', async () =>
    (await entry.logs()).includes('not on a volume'),
  );
  t.match(
    (await entry.findings()).find(({ code }) => code === 'data-not-on-volume'),
    { severity: 'warning' },
  );
});

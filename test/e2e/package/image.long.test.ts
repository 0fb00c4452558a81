/** Both ends run from the image, under podman and crun, by the manual's Compose file. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { releaseBinaries } from '../../../ops/package/binaries.ts';
import { packImage } from '../../../ops/package/image.ts';
import { ROOT } from '../../../ops/package/steps.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { eventually } from '../scenes/cluster.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';
import { createMachine, type Machine } from './machine.ts';

const PODMAN = ['podman', 'crun', 'podman-compose', 'catatonit'];
const [, COMPOSE = ''] =
  /```yaml\n(.*?)```/s.exec(readFileSync(join(ROOT, 'ops/docs/containers.md'), 'utf8')) ?? [];
const FIRST = 'setup --foreground --unattended --first --name exit --parent-interface wan0';
const CONTAINER = 'root_arctic_1';

const compose = (machine: Machine, words: string) => machine.sh(`cd /root; podman-compose ${words}`);
const arctic = (machine: Machine, words: string) => machine.sh(`podman exec ${CONTAINER} arctic ${words}`);

async function up(machine: Machine): Promise<void> {
  await compose(machine, 'up -d');
  const runs = async () =>
    (await machine.sh(`podman logs ${CONTAINER} 2>&1`)).includes('the agent is running');
  await eventually('the agent runs', runs, 120_000).catch(async () => {
    throw new Error(await machine.sh(`podman logs ${CONTAINER} 2>&1`));
  });
}

async function findings(machine: Machine): Promise<{ code: string; severity: string; remedy: string }[]> {
  return JSON.parse(await arctic(machine, 'doctor --json || true')).findings;
}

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
  async function host(name: string): Promise<Machine> {
    const machine = await createMachine(lab, name, 13, { '/mnt': shared }, PODMAN, { nests: true });
    machines.push(machine);
    await machine.boot();
    // The machine's root is an overlay, which cannot hold another. Its cgroup has no controller for a limit of processes.
    await machine.sh(`mkdir -p /var/lib/containers; mount -t tmpfs none /var/lib/containers
      printf '[containers]\\npids_limit = 0\\n' >/etc/containers/containers.conf
      podman load -i ${image}; cp /mnt/${name}.yaml /root/compose.yaml; touch /root/token
      echo 1 >/proc/sys/net/ipv4/ip_forward`);
    return machine;
  }
  const [entry, exit] = await Promise.all([host('entry'), host('exit')]);
  const echo = await serveSourceEcho(lab);
  const carries = async () => (await echo('tcp')) && echo('udp');
  const members = async () =>
    JSON.parse(await arctic(exit, 'peers list --json')).map(({ id }: { id: string }) => id);

  await up(exit);
  const { token } = JSON.parse(await arctic(exit, 'peers invite --json'));
  await entry.sh(`umask 077; echo '${token}' >/root/token`);
  await up(entry);
  t.notMatch(await entry.sh(`podman logs ${CONTAINER} 2>&1`), token.split('@')[0], 'the log has no token');
  t.ok(await carries(), 'TCP and UDP');
  t.match(
    await entry.sh(`podman exec ${CONTAINER} cat /proc/self/status /proc/self/mounts`),
    /CapEff:\s+0+3400\n.* \/proc\/sys proc ro,/s,
    'with three capabilities, and without a writable /proc/sys',
  );
  const found = await findings(entry);
  t.same(
    found.filter(({ severity }) => severity !== 'info'),
    [],
  );
  t.match(
    found.find(({ code }) => code === 'sysctl-not-tuned'),
    { remedy: /--sysctl net.ipv4.tcp_min_rtt_wlen=5/ },
  );

  const before = await members();
  await compose(entry, 'down');
  await up(entry);
  t.ok(await carries(), 'in a new container');
  t.same(await members(), before, 'which is the same peer');

  await compose(entry, 'down');
  await compose(entry, 'run --rm -T arctic agent --cleanup');
  t.notMatch(
    await entry.sh('nft list tables; ip rule; ip link'),
    /arctic|arctun|fwmark/,
    'the removal leaves nothing',
  );

  await entry.sh(
    `podman run -d --name ${CONTAINER} --network host --cap-add NET_ADMIN,NET_RAW --device /dev/net/tun localhost/arctic:${tree.version} agent`,
  );
  await eventually('the log warns without a volume', () =>
    entry.sh(`podman logs ${CONTAINER} 2>&1 | grep 'not on a volume'`),
  );
  t.match(
    (await findings(entry)).find(({ code }) => code === 'data-not-on-volume'),
    { severity: 'warning' },
  );
});

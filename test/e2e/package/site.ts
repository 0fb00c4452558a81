/** Two booted machines between a client and a server: Debian 12 as the entry, Debian 13 as the exit. Each has its own uplink subnet. */
import { mkdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Test } from 'tap';
import { createLab, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { packDeb, packTarball } from '../../../ops/package/archives.ts';
import { releaseBinaries } from '../../../ops/package/binaries.ts';
import { assembleTree, type Tree } from '../../../ops/package/tree.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';
import { createMachine, type Machine } from './machine.ts';

export const APT = 'apt-get install -qq -o Dpkg::Use-Pty=0 --allow-downgrades';

export const agentPid = (machine: Machine) => machine.sh('systemctl show -p MainPID --value arctic');

/** The version of the running agent, without its `v`. */
export const agentVersion = async (machine: Machine): Promise<string> =>
  JSON.parse(
    await machine.sh(
      'path=127.0.0.1:8080/v1/cluster/identity; curl -sfk https://$path || curl -sf http://$path',
    ),
  ).version.slice(1);

export async function createSite(
  t: Test,
  mounts: Readonly<Record<string, string>> = {},
  binaries = releaseBinaries('x64'),
  packages: readonly string[] = [],
) {
  const lab = await createLab({ sites: true });
  const machines: Machine[] = [];
  t.teardown(async () => {
    await Promise.all(machines.map((machine) => machine.powerOff()));
    await lab.destroy();
  });
  const shared = join(lab.directory, 'shared');
  mkdirSync(shared);
  const entry = await createMachine(lab, 'entry', 12, { '/mnt': shared, ...mounts }, packages);
  const exit = await createMachine(lab, 'exit', 13, { '/mnt': shared, ...mounts }, packages);
  machines.push(entry, exit);
  await Promise.all(machines.map((machine) => machine.boot()));
  const echo = await serveSourceEcho(lab);
  return {
    lab,
    /** The machines see this directory as /mnt. */
    shared,
    entry,
    exit,
    tree: assembleTree(join(lab.directory, 'tree'), binaries),
    /** These two return the file's path in the machines. */
    deb: (tree: Tree) => `/mnt/${basename(packDeb(tree, shared, 'fast'))}`,
    tarball: (tree: Tree) => `/mnt/${basename(packTarball(tree, shared, 'fast'))}`,
    carries: async () => (await echo('tcp')) && echo('udp'),
    /** Runs `arctic setup` on both, with flags that give 1.11 today's defaults too. True if it proved a connection. */
    async setUp(): Promise<boolean> {
      const setup = 'arctic setup --yes --json --parent-interface wan0 --tls-self-signed';
      await exit.sh(`${setup} --name exit --first --customer acme --license-root /mnt/root --closed`);
      const member = `${JSON.parse(await exit.sh('arctic peers invite --json')).token} --transport auto`;
      const service = `--on-failure direct --dest-cidr ${SERVER_NETWORK.ipv4} --prove ${lab.host('server').address.ipv4}:7000`;
      const answer = await entry.sh(`${setup} --name entry --join ${member} ${service}`);
      return JSON.parse(answer).proof.proved;
    },
  };
}

/** The recipes of ops/docs/backup.md, under systemd with the package: a head office and three limited branches behind NAT. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { createNat } from '../../../ops/lab/nat.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import { packDeb } from '../../../ops/package/archives.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { eventually } from '../scenes/cluster.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';
import { createMachine, type Machine } from './machine.ts';
import { cloneBinaries } from './releases.ts';
import { APT } from './site.ts';

const BRANCHES = ['shop', 'depot', 'ship'] as const;
const SITES = ['hq', ...BRANCHES] as const;
type Site = (typeof SITES)[number];

t.setTimeout(2_400_000);

t.test('the worst day', { timeout: 2_400_000 }, async (t) => {
  const lab = await createLab({ agents: SITES, sites: true });
  const machines = {} as Record<Site, Machine>;
  t.teardown(async () => {
    await Promise.all(Object.values(machines).map((machine) => machine.powerOff()));
    await lab.destroy();
  });
  await createNat(lab, SITES).setLines({ shop: 'cgnat', depot: 'cgnat', ship: 'cgnat' });
  const shared = join(lab.directory, 'shared');
  mkdirSync(shared);
  const deb = basename(packDeb(assembleTree(join(lab.directory, 'tree'), cloneBinaries()), shared, 'fast'));
  const install = `${APT} /mnt/${deb}`;
  for (const site of SITES) {
    machines[site] = await createMachine(lab, site, 12, { '/mnt': shared });
    await machines[site].boot();
    await machines[site].sh(install);
  }
  const { hq } = machines;
  const lanOf = (site: Site) => lab.host(lanHostOf(SITES, site));
  const server = lanOf('hq').address.ipv4;
  const [gateway, network] = ['1', '0/24'].map((last) => server.replace(/\d+$/, last));
  await startSourceEcho(lab, lanOf('hq').name);

  const setup = 'arctic setup --yes --parent-interface wan0 --tls-self-signed';
  const setUpHeadOffice = () => hq.sh(`${setup} --name hq --first --closed --customer acme 2>&1`);
  const invite = async (flags: string) =>
    JSON.parse(await hq.sh(`arctic peers invite ${flags} --json`)).token;
  const allCarried = () =>
    Promise.all(
      BRANCHES.flatMap((site) =>
        (['tcp', 'udp'] as const).map((protocol) =>
          eventually(
            `${protocol} of ${site} is carried`,
            async () => (await sourceSeen(lab, lanOf(site).name, server, protocol)) === gateway,
            240_000,
          ),
        ),
      ),
    );
  /** A new machine with the same addresses. */
  async function destroy(site: Site): Promise<void> {
    await machines[site].sh('systemctl kill --signal=KILL arctic');
    await machines[site].powerOff();
    for (const part of ['upper', 'work']) {
      rmSync(join(lab.host(site).directory, part), { recursive: true });
      mkdirSync(join(lab.host(site).directory, part));
    }
    await machines[site].boot();
  }
  const members = async () =>
    (JSON.parse(await hq.sh('arctic peers list --json')) as Record<string, string>[])
      .filter(({ state }) => state !== 'removed')
      .map(({ name, role, reach }) => `${name} ${role} ${reach ?? ''}`.trim())
      .sort();
  const expected = ['hq full', ...BRANCHES.map((site) => `${site} limited ${network}`)].sort();
  const fingerprint = () => hq.sh('openssl x509 -noout -fingerprint -sha256 -in /etc/arctic/api.crt');

  t.match((await setUpHeadOffice()).replace(/\s+/g, ' '), /arctic-root secret, and store a copy offline/);
  await hq.sh('cp /root/arctic-root/first-backup.tar.gz /mnt/');
  for (const site of BRANCHES) {
    const token = await invite(`--role limited --reach ${network}`);
    await machines[site].sh(
      `${setup} --name ${site} --join ${token} --target-peer hq --transport auto --dest-cidr ${network}`,
    );
  }
  await hq.sh('arctic services update shop-hq --on-failure reject --locked');
  await allCarried();
  const pinned = await fingerprint();

  await t.test('the head office returns from the first backup, which knows no branch', async (t) => {
    await destroy('hq');
    const start = performance.now();
    const seconds = () => Math.round((performance.now() - start) / 1_000);
    await hq.sh(install);
    t.comment(`the package is installed after ${seconds()} s`);
    const carried = allCarried().then(() => t.comment(`all traffic is carried after ${seconds()} s`));
    const said = await hq.sh('arctic restore /mnt/first-backup.tar.gz --yes 2>&1');
    t.comment(`the restore has ended after ${seconds()} s:\n${said}`);
    await carried;
    t.equal(await hq.sh('systemctl is-enabled arctic'), 'enabled');
    t.equal(await fingerprint(), pinned);
    t.same(await members(), expected);
    t.notMatch(await hq.sh('arctic doctor || true'), /no-backup/);
    await hq.sh('arctic services update depot-hq --bandwidth-limit 77');
    await eventually('a change reaches the branch', async () =>
      /77 Mbit/.test(await machines.depot.sh('arctic services get depot-hq')),
    );
  });

  await t.test('a dead branch is replaced', async (t) => {
    await destroy('shop');
    await machines.shop.sh(`${install}; ${setup} --join ${await invite('--replace shop')}`);
    await allCarried();
    t.same(await members(), expected);
    t.match(await machines.shop.attempt('arctic services update shop-hq --on-failure direct'), {
      stdout: /may not change the locked service shop-hq/,
    });
  });

  await t.test("without a backup, a branch's configuration rebuilds the cluster", async (t) => {
    await destroy('hq');
    writeFileSync(join(shared, 'cluster.yaml'), await machines.ship.sh('arctic compose export'));
    await hq.sh(install);
    await setUpHeadOffice();
    for (const site of BRANCHES)
      await machines[site].sh(
        `arctic agent uninstall --purge --yes; ${setup} --join ${await invite('--role limited')} --name ${site} --no-service`,
      );
    await hq.sh('arctic compose apply /mnt/cluster.yaml --yes');
    await allCarried();
    t.same(await members(), expected);
    t.match(JSON.parse(await hq.sh('arctic services get shop-hq --json')), {
      locked: true,
      on_failure: 'reject',
    });
  });
});

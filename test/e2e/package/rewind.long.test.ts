/** `cluster rewind` under systemd with the package: the agent replaces its log as the unit's user, inside its sandbox. */
import { mkdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import t from 'tap';
import type { Answer } from '../../../cli/answers.ts';
import { createLab } from '../../../ops/lab/lab.ts';
import { createNat } from '../../../ops/lab/nat.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import { packDeb } from '../../../ops/package/archives.ts';
import { assembleTree } from '../../../ops/package/tree.ts';
import { eventually } from '../scenes/cluster.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';
import { createMachine, type Machine } from './machine.ts';
import { cloneBinaries } from './releases.ts';
import { APT, agentPid } from './site.ts';

const SITES = ['hq', 'shop'] as const;
type Site = (typeof SITES)[number];
type Credential = Answer<'POST /v1/credentials'>;

const DATA_DIR = '/opt/tillered';
const API = 'https://127.0.0.1:8080/v1';

const until = <T>(what: string, probe: () => Promise<T | false>) => eventually(what, probe, 180_000);
const ask = async (machine: Machine, words: string) => JSON.parse(await machine.sh(`arctic ${words} --json`));
const conditionsOf = async (machine: Machine): Promise<string[]> =>
  JSON.parse((await machine.attempt('arctic cluster status --json 2>/dev/null')).stdout).conditions.map(
    ({ code }: { code: string }) => code,
  );
const tokenStatus = (machine: Machine, { client_id, client_secret }: Credential) =>
  machine.sh(
    `curl -sk -o /dev/null -w '%{http_code}' ${API}/oauth/token -d grant_type=client_credentials ` +
      `-d client_id=${client_id} --data-urlencode client_secret=${client_secret}`,
  );
const foreignFiles = (machine: Machine) =>
  machine.sh(`find ${DATA_DIR}/ '(' ! -user _arctic -o ! -group _arctic ')' -printf '%u:%g %p\\n'`);

t.setTimeout(1_800_000);

t.test('a head office that was changed after a snapshot', { timeout: 1_800_000 }, async (t) => {
  const lab = await createLab({ agents: SITES, sites: true });
  const machines = {} as Record<Site, Machine>;
  t.teardown(async () => {
    await Promise.all(Object.values(machines).map((machine) => machine.powerOff()));
    await lab.destroy();
  });
  await createNat(lab, SITES).setLines({ shop: 'cgnat' });
  const shared = join(lab.directory, 'shared');
  mkdirSync(shared);
  const deb = basename(packDeb(assembleTree(join(lab.directory, 'tree'), cloneBinaries()), shared, 'fast'));
  for (const site of SITES) {
    machines[site] = await createMachine(lab, site, 12, { '/mnt': shared });
    await machines[site].boot();
    await machines[site].sh(`${APT} /mnt/${deb}`);
  }
  const { hq, shop } = machines;
  const lanOf = (site: Site) => lab.host(lanHostOf(SITES, site));
  const server = lanOf('hq').address.ipv4;
  const [gateway, network] = ['1', '0/24'].map((last) => server.replace(/\d+$/, last));
  await startSourceEcho(lab, lanOf('hq').name);

  const setup = 'arctic setup --yes --parent-interface wan0 --tls-self-signed';
  await hq.sh(`${setup} --name hq --first --closed --customer acme`);
  const { token } = await ask(hq, `peers invite --role limited --reach ${network}`);
  await shop.sh(`${setup} --name shop --join ${token} --target-peer hq --dest-cidr ${network}`);

  const setLine = (state: 'up' | 'down') =>
    lab.exec('core', [
      'ip',
      'route',
      state === 'up' ? 'del' : 'add',
      'blackhole',
      lab.host('hq').address.ipv4,
    ]);
  const change = (words: string) => until(`hq accepts '${words}'`, () => ask(hq, words));
  const setLimit = (mbps: number) => change(`services update shop-hq --bandwidth-limit ${mbps}`);
  const hasLimit = (machine: Machine, mbps: number) =>
    until(
      `the limit is ${mbps}`,
      async () => (await ask(machine, 'services get shop-hq')).bandwidth_limit_mbps === mbps,
    );
  /** The branch keeps the limit `first`. The head office loses it, and runs `second` out of reach. */
  async function fork(first: number, second: () => Promise<unknown>): Promise<void> {
    await hq.sh(`systemctl stop arctic; cp -a ${DATA_DIR} /root/snapshot; systemctl start arctic`);
    await setLimit(first);
    await hasLimit(shop, first);
    await setLine('down');
    await hq.sh(
      `systemctl stop arctic; rm -r ${DATA_DIR}; mv /root/snapshot ${DATA_DIR}; systemctl start arctic`,
    );
    await second();
    await setLine('up');
    await until('hq notices the fork', async () => (await conditionsOf(hq)).includes('own-history-forked'));
  }
  /** The command asks to be repeated until the host has found where its histories part. */
  const rewind = (flags: string) => until('hq rewinds', () => hq.sh(`arctic cluster rewind --yes ${flags}`));
  async function untilWell(mbps: number): Promise<void> {
    await setLimit(mbps);
    await hasLimit(shop, mbps);
    for (const site of SITES) {
      await until(`${site} is well`, async () =>
        (await conditionsOf(machines[site])).every(
          (code) => !/fork|rewrote|refused|stalled|guard/.test(code),
        ),
      );
      await machines[site].sh('arctic log verify --full; systemctl is-active arctic');
    }
    await until(
      'traffic is carried',
      async () => (await sourceSeen(lab, lanOf('shop').name, server, 'tcp')) === gateway,
    );
  }
  const eventsOf = (machine: Machine, type: string) => ask(machine, `events list --type ${type}`);

  await t.test('rewinds itself, and keeps a revocation', async (t) => {
    const stolen: Credential = await change('credentials create --name laptop');
    t.equal(await tokenStatus(hq, stolen), '200');
    await fork(11, async () => {
      await change('credentials revoke laptop --yes --reason stolen');
      await setLimit(12);
    });
    const said = await rewind("--reason 'snapshot of Monday'");
    t.comment(said);
    t.match(said, /! credential laptop revoked/);
    await until('the agent is back', async () => (await eventsOf(hq, 'log.rewound')).length > 0);
    t.equal(await until('the agent answers', () => tokenStatus(hq, stolen)), '401');
    t.equal(await hq.sh(`stat -c %U /proc/${await agentPid(hq)}/status`), '_arctic');
    await hasLimit(hq, 11);
    await untilWell(13);

    for (const site of SITES) {
      t.equal(await tokenStatus(machines[site], stolen), '401', `${site} refuses the secret`);
      t.match(await eventsOf(machines[site], 'history.rewound'), [
        { data: { dropped_by: 'host', changes: 2, reason: 'snapshot of Monday' } },
      ]);
    }
    t.equal((await eventsOf(hq, 'log.rewound')).length, 1);
    t.same(await eventsOf(hq, 'log.restored'), []);
    t.equal(await foreignFiles(hq), '');
    t.match(
      await hq.sh(/arctic events list --db \S+/.exec(said)?.[0] ?? 'false'),
      /credential laptop revoked/,
    );
    t.equal(await foreignFiles(hq), '', 'reading the former log as root leaves no file of root');
  });

  await t.test('keeps its history, and the branch rewinds', async (t) => {
    await fork(21, () => setLimit(22));
    t.comment(await rewind("--members --reason 'snapshot of Tuesday'"));
    await hasLimit(shop, 22);
    await untilWell(23);
    t.equal((await eventsOf(hq, 'log.rewound')).length, 1, 'hq has not replaced its log again');
    t.match((await eventsOf(shop, 'history.rewound')).at(-1), {
      data: { dropped_by: 'members', reason: 'snapshot of Tuesday' },
    });
    t.equal((await eventsOf(shop, 'log.rewound')).length, 1);
    t.equal(await foreignFiles(shop), '');
  });
});

/** A wizard's cluster of 1.7.0 loses its head office, and goes on with 1.8: restore, lock, admission and replacement. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { createLab } from '../../../ops/lab/lab.ts';
import { createNat } from '../../../ops/lab/nat.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import { hostOf } from '../scenes/bare-hosts.ts';
import { eventually } from '../scenes/cluster.ts';
import { operate, placeAndTest, SUMMARY } from '../setup/usual-way.ts';

const SITES = ['hq', 'shop', 'depot'] as const;
type Site = (typeof SITES)[number];

t.test('after the loss of a head office of 1.7.0', { timeout: 1_800_000 }, async (t) => {
  const [released, current] = [await releaseCommand('1.7.0'), arcticCommand()];
  const programs = { hq: released, shop: released, depot: released };
  const lab = await createLab({ agents: SITES, sites: true });
  t.teardown(() => lab.destroy());
  await createNat(lab, SITES).setLines({ shop: 'cgnat' });
  const host = (site: Site) => hostOf(t, lab, site, undefined, programs[site]);
  const attempt = (site: Site, line: string) =>
    lab.exec(site, [...programs[site], ...line.split(' ')], {
      env: host(site).env,
      check: false,
      timeout: 180_000,
    });
  async function run(site: Site, line: string): Promise<string> {
    const { code, stdout, stderr } = await attempt(site, line);
    if (code !== 0) throw new Error(`${site}: arctic ${line}: ${code}\n${stdout}${stderr}`);
    return stdout;
  }
  const json = async (site: Site, line: string) => JSON.parse(await run(site, `${line} --json`));
  async function destroy(site: Site): Promise<void> {
    const { env } = host(site);
    const pid = Number(readFileSync(join(env['DATA_DIR'] ?? '', 'agent.pid'), 'utf8'));
    process.kill(pid, 'SIGKILL');
    await eventually('the agent has ended', async () => !existsSync(`/proc/${pid}/fd/0`));
    for (const name of ['DATA_DIR', 'CONFIG_DIR', 'HOME']) rmSync(env[name] ?? '', { recursive: true });
    programs[site] = current;
  }
  const setup = 'setup --yes --no-unit --parent-interface wan0';
  const network = lab.host(lanHostOf(SITES, 'hq')).address.ipv4.replace(/\d+$/, '0/24');
  const [backup, file] = [join(lab.directory, 'backup.tar.gz'), join(lab.directory, 'cluster.yaml')];

  await run('hq', `${setup} --tls-self-signed --name hq --first --closed --customer acme`);
  const { token } = await json('hq', `peers invite --role limited --reach ${network}`);
  await run('shop', `${setup} --tls-self-signed --name shop --join ${token} --dest-cidr ${network}`);
  await run('hq', `backup ${backup}`);
  await destroy('hq');

  await t.test('its backup has no certificate, and the branch accepts a new one', async (t) => {
    t.match((await attempt('hq', 'status')).stderr, /not set up.*arctic restore/);
    t.match(await attempt('hq', `restore ${backup} --yes`), { code: 0, stderr: /new, self-signed/ });
    await eventually(
      'setup starts the agent, and signs in',
      () => run('hq', `${setup} --no-service`),
      180_000,
    );
    await eventually(
      'the site has its change made',
      () => run('shop', 'services update shop-hq --on-failure reject'),
      90_000,
    );
    t.match(await json('hq', 'services get shop-hq'), { on_failure: 'reject' });
  });

  await t.test('a site of 1.7 obeys a lock', async (t) => {
    t.match(await run('hq', 'services update shop-hq --locked'), /Locked: +yes/);
    t.match(await run('hq', 'services list'), /shop-hq .* L /);
    await eventually(
      'the restored host announces its version',
      async () => !/1\.7/.test((await json('hq', 'peers get hq')).agent_version),
      90_000,
    );
    t.match(
      (await attempt('shop', 'services update shop-hq --on-failure direct')).stderr,
      /locked service shop-hq/,
    );
    const exported = await run('hq', 'compose export');
    t.match(exported, 'locked: true');
    for (const [text, locked] of [
      ['', true],
      ['locked: false', undefined],
      ['locked: true', true],
    ] as const) {
      writeFileSync(file, exported.replace('locked: true', text));
      await run('hq', `compose apply ${file} --yes`);
      t.equal((await json('hq', 'services get shop-hq')).locked, locked, `with '${text}'`);
    }
    const digestOf = async (site: Site) => (await json(site, 'cluster status')).projection_digest;
    await eventually('both have one digest', async () => (await digestOf('hq')) === (await digestOf('shop')));
    for (const [from, to] of [
      ['hq', 'shop'],
      ['shop', 'hq'],
    ] as const) {
      const audit = join(lab.directory, `${from}.jsonl`);
      await run(from, `audit export --file ${audit}`);
      t.match(
        await attempt(to, `audit verify ${audit}`),
        { code: 0 },
        `${to} verifies the export of ${from}`,
      );
    }
  });

  await t.test('a host of 1.7 is added only as a limited member', async (t) => {
    const license = `--license-file ${join(host('shop').configDir, 'license.json')}`;
    const root = `--trust-root ${join(host('hq').configDir, 'trust-roots/root.pub')}`;
    await run('depot', `${setup} --name depot --first ${license} ${root}`);
    const add = `peers add ${lab.host('depot').address.ipv4}:8080`;
    t.match((await attempt('hq', add)).stderr, /does not support locks/);
    t.match(await json('hq', `${add} --role limited --reach ${network}`), {
      role: 'limited',
      reach: [network],
    });
    t.notMatch(await run('hq', 'cluster status --json'), 'events-refused');
    await eventually(
      'it knows its role',
      async () => (await json('depot', 'peers get depot')).role === 'limited',
    );
  });

  await t.test('Enter replaces a dead branch behind NAT', async (t) => {
    await destroy('shop');
    const invited = await run('hq', 'peers invite --replace shop');
    t.match(invited.replace(/\s+/g, ' '), /limited member that reaches .* takes over the traffic .* of shop/);
    const person = operate(host('shop').setup('--join', /sec_\S+/.exec(invited)?.[0] ?? ''));
    await person.accept(/\? Address of this host/, /no forwarded ports/);
    t.match(await person.sees(SUMMARY), /Role +limited, reaches.*\n +Replaces +shop.*\n +Name +shop/);
    await person.accept(SUMMARY, /^Go ahead/);
    await person.accept(/\? (Exit of the service|Network behind)/, /^hq/);
    await person.accept(/\? Network behind hq\n/, /check service shop-hq/);
    const screen = await placeAndTest(person, 'self');
    t.equal(await person.leaves(), 0, screen);
    t.match(screen, /Ready: service shop-hq carries/);
    t.match(screen.replace(/\s+/g, ' '), '(on a full member): arctic routes add');
    const { id, role } = await json('hq', 'peers get shop');
    t.equal(role, 'limited');
    t.match(await json('hq', 'services list'), { length: 1, 0: { source_peer_id: id, locked: true } });
    t.match(await run('shop', 'console'), `https://${lab.host('shop').address.ipv4}:8080/console`);
    t.match(await run('hq', 'services reverse shop-hq'), /Created service hq-shop/);
  });
});

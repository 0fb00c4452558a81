/** apt takes Arctic from the signed repository over loopback, by the lines of the manual. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import t from 'tap';
import { writeRepository } from '../../../ops/package/repository.ts';
import { openSigner } from '../../../ops/package/signing.ts';
import { filesOf, ROOT, run } from '../../../ops/package/steps.ts';
import { eventually } from '../scenes/cluster.ts';
import { cloneBinaries, variantOf } from './releases.ts';
import { APT, agentVersion, createSite } from './site.ts';

const URL = 'http://127.0.0.1:8000';
const SERVE = `systemd-run /mnt/node -e 'http.createServer((request, response) =>
  fs.readFile("/mnt/apt" + request.url, (error, data) => response.writeHead(error ? 404 : 200).end(data))).listen(8000, "127.0.0.1")'`;
/** Leaves the repository as the only source. */
const OFFLINE = 'rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /var/lib/apt/lists/*';
const UPDATE = 'apt-get update --error-on=any';
const UPGRADE = 'apt-get upgrade -y -o Dpkg::Use-Pty=0';

const [, recipe = ''] =
  /```sh\n([^`]*sources\.list\.d[^`]*)```/.exec(readFileSync(join(ROOT, 'ops/docs/install.md'), 'utf8')) ??
  [];
/** The manual's lines up to the installation. */
const ADD_SOURCE = recipe.replaceAll('https://apt.example.com', URL).replace(/^apt update[\s\S]*/m, '');

t.test('the apt repository', { timeout: 1_800_000 }, async (t) => {
  const { lab, shared, entry, exit, tree, deb, carries, setUp } = await createSite(t, {}, cloneBinaries());
  const signerOf = (name: string) => {
    const home = join(lab.directory, name);
    mkdirSync(home, { recursive: true });
    return openSigner({ PATH: process.env['PATH'], HOME: home });
  };
  const repository = join(shared, 'apt');
  const publish = (file: string, builder = 'builder') => {
    rmSync(repository, { recursive: true, force: true });
    writeRepository(repository, [join(shared, basename(file))], signerOf(builder));
  };
  run(['cp', process.execPath, join(shared, 'node')]);
  publish(deb(tree));
  for (const machine of [entry, exit]) {
    await machine.sh(`${OFFLINE}; ${SERVE}`);
    await eventually('the server listens', () => machine.sh(`curl -f ${URL}/arctic.asc`));
    await machine.sh(`${ADD_SOURCE}\n${UPDATE}; ${APT} arctic`);
    t.equal(await machine.sh('arctic --version'), `arctic v${tree.version}`);
  }
  t.ok(await setUp());

  publish(deb(variantOf(tree, '99.0.0', 'sound')));
  for (const machine of [entry, exit]) {
    await machine.sh(`${UPDATE}; ${UPGRADE}`);
    t.equal(await agentVersion(machine), '99.0.0', 'apt upgrade brings the next build of the same builder');
    t.ok(await carries());
  }
  await exit.sh(`apt-get purge -y arctic; ${APT} arctic`);
  t.equal(await exit.sh('arctic --version'), 'arctic v99.0.0', 'a first installation');
  t.same(
    filesOf(repository).filter((file) => readFileSync(join(repository, file)).includes('PGP PRIVATE KEY')),
    [],
  );

  const next = deb(variantOf(tree, '100.0.0', 'sound'));
  const change = (file: string, edit: (bytes: Buffer) => Buffer | string) =>
    writeFileSync(join(repository, file), edit(readFileSync(join(repository, file))));
  const refuses = async (what: string, stdout: RegExp) => {
    t.match(await entry.attempt(`${UPDATE}; ${UPGRADE}`), { code: 100, stdout }, what);
    t.equal(await agentVersion(entry), '99.0.0');
  };
  publish(next, 'stranger');
  await refuses("another builder's repository", /NO_PUBKEY/);
  publish(next);
  change('dists/stable/main/binary-amd64/Packages', (bytes) => String(bytes).replace('100.0.0', '100.0.1'));
  await refuses('a changed index', /Hash Sum mismatch/);
  publish(next);
  change(`pool/${basename(next)}`, (bytes) => bytes.fill('x', 1 << 20, (1 << 20) + 8));
  await refuses('a changed package', /arctic_100\.0\.0_amd64\.deb +Hash Sum mismatch/);
});

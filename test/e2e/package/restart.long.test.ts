/** An ssh login, an open transaction and an rsync outlive package upgrades of both hosts, under systemd 252 and 257. */
import { randomBytes } from 'node:crypto';
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { LabProcess } from '../../../ops/lab/lab.ts';
import { installPackages } from '../../../ops/lab/packages.ts';
import { eventually } from '../scenes/cluster.ts';
import type { Machine } from './machine.ts';
import { variantOf } from './releases.ts';
import { APT, agentVersion, createSite } from './site.ts';

const PACKAGES = {
  '/usr/sbin/dropbear': 'dropbear-bin',
  '/usr/bin/ssh': 'openssh-client',
  '/usr/bin/rsync': 'rsync',
  '/usr/bin/pg_ctlcluster': 'postgresql',
};
const SSH = 'ssh -F none -i key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=info';
const LIMIT_MS = 120_000;
/** The host's state, as far as an agent changes it. */
const KERNEL = 'nft list tables; ss -Htanp | grep -v -e TIME-WAIT -e systemd-resolve || true';

const stored = (machine: Machine) => machine.sh('systemctl show -p NFileDescriptorStore --value arctic');
const journal = (machine: Machine) => machine.sh('journalctl -u arctic -o short --no-hostname');

t.test('connections through upgrades', { timeout: 1_800_000 }, async (t) => {
  const missing = Object.entries(PACKAGES).filter(([program]) => !existsSync(program));
  if (missing.length > 0) installPackages(missing.map(([, name]) => name));
  const postgres = join('/usr/lib/postgresql', readdirSync('/usr/lib/postgresql').at(-1) ?? '', 'bin');
  const { lab, entry, exit, tree, deb, carries, setUp } = await createSite(t);
  const machines = [entry, exit];
  const current = deb(tree);
  const next = deb(variantOf(tree, '100.0.0', 'sound'));
  await Promise.all(machines.map((machine) => machine.sh(`${APT} ${current}`)));
  t.ok(await setUp());
  t.ok(await carries());

  const server = lab.host('server').address.ipv4;
  const files = join(lab.directory, 'files');
  mkdirSync(files);
  writeFileSync(join(files, 'data'), randomBytes(32 << 20));
  const shell = (script: string) => ['sh', '-ec', `cd ${files}; ${script}`];
  const asNobody = 'setpriv --reuid=65534 --regid=65534 --clear-groups';
  await lab.exec(
    'server',
    shell(`
    mkdir -p -m 700 home home/.ssh pg; chown 65534 pg
    ssh-keygen -q -t ed25519 -N '' -f key; cp key.pub home/.ssh/authorized_keys; dropbearkey -t ed25519 -f host-key
    echo root:x:0:0::$PWD/home:/bin/sh > passwd
    ${asNobody} ${postgres}/initdb --no-sync -U lab pg; echo 'host all all all trust' >> pg/pg_hba.conf`),
    { timeout: LIMIT_MS },
  );
  for (const command of [
    `unshare -m sh -c 'mount --bind passwd /etc/passwd && exec dropbear -F -E -s -r host-key -P ssh.pid'`,
    `${asNobody} ${postgres}/postgres -D pg -h ${server} -k ''`,
  ]) {
    const started = lab.spawn('server', shell(`exec ${command}`));
    t.teardown(() => started.stop());
  }
  await eventually(
    'PostgreSQL',
    () => lab.exec('server', [`${postgres}/pg_isready`, '-h', server]),
    LIMIT_MS,
  );
  await eventually('sshd', () => lab.exec('client', shell(`${SSH} ${server} true`)), LIMIT_MS);

  const shows = (program: LabProcess, text: string | RegExp) =>
    eventually('output', async () => program.output().match(text) !== null, 60_000).catch(() => {
      throw new Error(`no '${text}' in:\n${program.output()}`);
    });
  let sessions = 0;
  /** A program on the client, at which the test types. */
  function session(command: string) {
    sessions += 1;
    const input = join(files, `input-${sessions}`);
    writeFileSync(input, '');
    const program = lab.spawn('client', shell(`tail -n +1 -f ${input} | ${command}`));
    const ask = (line: string, answer: string) => {
      appendFileSync(input, `${line}\n`);
      return shows(program, answer);
    };
    return { program, ask };
  }
  async function logIn() {
    const login = session(`${SSH} ${server}`);
    await login.ask('n=0; echo from $SSH_CLIENT', 'from 10.91.3.1 ');
    return login;
  }
  const isReset = async ({ program }: { readonly program: LabProcess }, when: string) => {
    // After a normal close ssh says 'closed by remote host'.
    await shows(program, /reset by peer|Broken pipe/);
    const open = () => lab.exec('server', ['ss', '-Htn', 'state', 'established', 'sport = 22']);
    t.ok(await eventually('the server is reset', async () => (await open()).stdout === '', 25_000), when);
  };

  const login = await logIn();
  const psql = session(`${postgres}/psql -At -h ${server} -U lab postgres`);
  await psql.ask('begin; create table steps (n int);', 'CREATE TABLE');
  // The client's filter passes 100 KB/s until the file `fast` exists.
  writeFileSync(
    join(files, 'slow-ssh'),
    `${SSH} "$@" | python3 -c 'import os, time
while data := os.read(0, 10000):
    os.write(1, data)
    if not os.path.exists("fast"): time.sleep(0.1)'`,
  );
  const rsync = lab.spawn(
    'client',
    shell(`exec rsync --blocking-io -e 'sh slow-ssh' ${server}:$PWD/data copy`),
  );
  await eventually('rsync has begun', async () =>
    readdirSync(files).some((name) => name.startsWith('.copy')),
  );

  const steps: readonly (readonly [Machine, string])[] = [
    [entry, `${APT} ${next}`],
    [exit, `arctic agent upgrade ${next}`],
    [entry, 'systemctl daemon-reexec; systemctl restart arctic'],
    [exit, 'systemctl restart arctic; systemctl restart arctic'],
  ];
  for (const [at, [machine, command]] of steps.entries()) {
    await machine.sh(command);
    await login.ask('n=$((n + 1)); echo step $n', `step ${at + 1}`);
    await psql.ask(`insert into steps values (1); select 'rows ' || count(*) from steps;`, `rows ${at + 1}`);
    t.same([rsync.running, await stored(machine)], [true, '0'], command);
  }
  t.same(await Promise.all(machines.map(agentVersion)), ['100.0.0', '100.0.0']);
  await psql.ask('commit;', 'COMMIT');
  writeFileSync(join(files, 'fast'), '');
  await eventually('rsync ends', async () => !rsync.running, LIMIT_MS);
  t.equal((await rsync.ended).code, 0, 'rsync ends well', { output: rsync.output() });
  t.ok(readFileSync(join(files, 'copy')).equals(readFileSync(join(files, 'data'))), 'its copy is intact');
  for (const machine of machines) {
    t.match(await journal(machine), /handed over.* connections=3\b.*took over.* connections=3\b/s);
    t.notMatch(await machine.sh('arctic doctor || true'), 'arctic_gap');
  }

  const isClean = (machine: Machine) =>
    eventually(
      'the host is clean',
      async () => (await machine.sh(KERNEL)) === '' && (await stored(machine)) === '0',
    );
  await entry.sh('systemctl stop arctic');
  await isReset(login, 'a stop resets both ends');
  t.ok(await isClean(entry));
  await entry.sh('systemctl start arctic');

  for (const machine of machines) {
    await carries();
    const doomed = await logIn();
    await machine.attempt('echo LOG_LEVEL=loud >> /etc/arctic/arctic.env; systemctl restart arctic');
    await isReset(doomed, 'a successor that refuses to start');
    t.ok(await isClean(machine));
    await machine.sh("sed -i '$d' /etc/arctic/arctic.env; systemctl start arctic");
  }

  for (const machine of machines) t.comment(await journal(machine));
});

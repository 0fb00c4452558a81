/** Real clients and servers give the same output and exit code through Arctic as directly. */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { installPackages } from '../../../ops/lab/packages.ts';
import { eventually } from '../scenes/cluster.ts';
import { createSite } from './site.ts';

const PACKAGES = {
  '/usr/sbin/dropbear': 'dropbear-bin',
  '/usr/bin/ssh': 'openssh-client',
  '/usr/bin/rsync': 'rsync',
  '/usr/bin/redis-server': 'redis-server',
  '/usr/bin/pg_ctlcluster': 'postgresql',
};

t.test('real clients, directly and through Arctic', async (t) => {
  const missing = Object.entries(PACKAGES).filter(([program]) => !existsSync(program));
  if (missing.length > 0) installPackages(missing.map(([, name]) => name));
  const postgres = join('/usr/lib/postgresql', readdirSync('/usr/lib/postgresql').at(-1) ?? '', 'bin');
  const { lab, server, capture } = await createSite(t);
  const { ipv4, ipv6 } = server;
  const files = join(lab.directory, 'files');
  mkdirSync(files);
  writeFileSync(join(files, 'data'), randomBytes(8 << 20));
  const shell = (script: string) => ['sh', '-ec', `cd ${files}; ${script}`];
  const asNobody = 'setpriv --reuid=65534 --regid=65534 --clear-groups';

  await lab.exec(
    'server',
    shell(`
    mkdir -p -m 700 home home/.ssh pg; chown 65534 pg
    ssh-keygen -q -t ed25519 -N '' -f key; cp key.pub home/.ssh/authorized_keys; dropbearkey -t ed25519 -f host-key
    echo root:x:0:0::$PWD/home:/bin/sh > passwd
    ${asNobody} ${postgres}/initdb --no-sync -U lab pg; echo 'host all all all trust' >> pg/pg_hba.conf`),
    { timeout: 120_000 },
  );
  const servers = {
    22: `unshare -m sh -c 'mount --bind passwd /etc/passwd && exec dropbear -F -E -s -r host-key -P ssh.pid'`,
    80: `python3 -c "import http.server as h, socketserver as s; s.TCPServer(('', 80), h.SimpleHTTPRequestHandler).serve_forever()"`,
    5432: `${asNobody} ${postgres}/postgres -D pg -h ${ipv4} -k ''`,
    6379: "redis-server --protected-mode no --save ''",
  };
  for (const [port, command] of Object.entries(servers)) {
    const started = lab.spawn('server', shell(`exec ${command}`));
    t.teardown(() => started.stop());
    await eventually(
      command,
      async () => (await lab.exec('server', ['ss', '-Hltn', `sport = ${port}`])).stdout !== '',
      60_000,
    );
  }
  await eventually('PostgreSQL', () => lab.exec('server', [`${postgres}/pg_isready`, '-h', ipv4]));

  const ssh = 'ssh -q -F none -i key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null';
  const clients: [what: string, script: string, code: number][] = [
    [
      'curl with two addresses',
      `curl -s -o /dev/null -w '%{remote_ip} %{size_download}' --resolve 'app:80:[${ipv6}],${ipv4}' app/data`,
      0,
    ],
    ['a health check of a live server', `curl -sfI -o /dev/null -w '%{http_code}' ${ipv4}`, 0],
    ['a health check of a dead server', `curl -sfI ${ipv4}:81`, 7],
    [
      'psql with two hosts',
      `${postgres}/psql 'host=${ipv6},${ipv4} user=lab dbname=postgres' -Atc 'select inet_server_addr()'`,
      0,
    ],
    ['ssh with input', `${ssh} ${ipv4} 'sha256sum; exit 3' < data`, 3],
    ['rsync', `rm -f copy; rsync -e '${ssh}' ${ipv4}:$PWD/data copy; cmp data copy`, 0],
    ['redis', `redis-cli -h ${ipv4} -x set key < data; redis-cli -h ${ipv6} get key | sha256sum`, 0],
    ['redis without a server', `redis-cli -h ${ipv4} -p 6380 ping`, 1],
  ];
  const run = (script: string) => lab.exec('client', shell(script), { check: false, timeout: 90_000 });
  const source = async () => (await run(`${ssh} ${ipv4} 'echo $SSH_CLIENT'`)).stdout.split(' ')[0];

  const direct = new Map();
  for (const [what, script, code] of clients) {
    direct.set(what, await run(script));
    t.match(direct.get(what), { code }, `${what}, directly`);
  }
  await capture();
  for (const [what, script] of clients) t.same(await run(script), direct.get(what), what);
  t.equal(
    await source(),
    lab.host('exit').interfaces.find(({ name }) => name === 'lan0')?.ipv4,
    'the exit carried them',
  );
});

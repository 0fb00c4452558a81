/** Real programs as works of the lines benchmark. Each server runs on the lab's server host, with files of the lab's own. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../lab/lab.ts';
import { programPath, requirePrograms } from '../../lab/packages.ts';
import type { Endpoint, Sites } from './sites.ts';
import type { Work } from './works.ts';

const DAEMONS = { sshd: ['ssh'], smbd: ['smbd', 'nmbd'] };

export function installPrograms(): void {
  const units = Object.entries(DAEMONS).flatMap(([name, own]) =>
    programPath(name) === undefined ? own : [],
  );
  const clients = {
    scp: 'openssh-client',
    smbclient: 'smbclient',
    git: 'git',
    curl: 'curl',
    openssl: 'openssl',
  };
  requirePrograms({ ...clients, sshd: 'openssh-server', smbd: 'samba' });
  // Debian starts and enables a daemon that it installs; the benchmark wants the program only.
  if (units.length > 0 && existsSync('/run/systemd/system'))
    execFileSync('systemctl', ['disable', '--now', ...units]);
}

const LIMIT_SECONDS = 30;
const words = (text: string): string[] => text.split(' ');

/** Starts a server at its first use in a lab. `home` is a directory of its own. */
function server(start: (sites: Sites, home: string) => Promise<Endpoint>) {
  const started = new WeakMap<Sites, { readonly home: string; readonly at: Endpoint }>();
  return async (sites: Sites) => {
    const known = started.get(sites);
    if (known !== undefined) return known;
    const home = mkdtempSync(join(sites.lab.directory, 'server-'));
    const fresh = { home, at: await start(sites, home) };
    started.set(sites, fresh);
    return fresh;
  };
}

const ssh = server(async (sites, home) => {
  writeFileSync(join(home, 'large'), randomBytes(30e6));
  await sites.lab.exec('server', [...words(`ssh-keygen -q -t ed25519 -f ${home}/key -N`), '']);
  // sshd insists on its empty directory for privilege separation.
  mkdirSync('/run/sshd', { recursive: true });
  const settings = `AuthorizedKeysFile=${home}/key.pub StrictModes=no PasswordAuthentication=no PidFile=none`;
  const options = [...words(settings), 'Subsystem=sftp internal-sftp'].map((one) => `-o${one}`);
  return sites.serve(2_222, [
    ...words(`/usr/sbin/sshd -D -e -f /dev/null -p 2222 -h ${home}/key`),
    ...options,
  ]);
});

const samba = server((sites, home) => {
  mkdirSync(join(home, 'share'));
  writeFileSync(join(home, 'share', 'large'), randomBytes(30e6));
  for (let file = 0; file < 25; file += 1)
    writeFileSync(join(home, 'share', `small${file}`), randomBytes(40e3));
  const places = words('state cache lock pid').map((kind) => `${kind} directory = ${home}`);
  const settings = [
    ...[
      '[global]',
      'smb ports = 4445',
      'map to guest = Bad User',
      'guest account = root',
      'load printers = no',
    ],
    ...[...places, `private dir = ${home}`, `ncalrpc dir = ${home}/rpc`],
    ...['[share]', `path = ${home}/share`, 'guest ok = yes'],
  ];
  writeFileSync(join(home, 'smb.conf'), `${settings.join('\n')}\n`);
  return sites.serve(4_445, words(`smbd --foreground --no-process-group -l ${home} -s ${home}/smb.conf`));
});

const git = server(async (sites, home) => {
  await sites.lab.exec('server', [
    ...words('git clone -q --bare --no-local --single-branch'),
    ROOT,
    `${home}/repo`,
  ]);
  return sites.serve(9_418, words(`git daemon --export-all --base-path=${home}`));
});

const https = server(async (sites, home) => {
  writeFileSync(join(home, 'page'), randomBytes(300e3));
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server';
  await sites.lab.exec('server', words(`openssl ${request} -keyout ${home}/key -out ${home}/crt`));
  return sites.serve(
    8_443,
    words(`env -C ${home} openssl s_server -quiet -WWW -accept 8443 -key key -cert crt`),
  );
});

/** Times a client, which writes into an empty directory. */
function timed(
  title: string,
  start: typeof ssh,
  client: (at: Endpoint, home: string) => readonly string[],
): Work {
  return {
    title,
    async run(sites) {
      const { at, home } = await start(sites);
      const output = mkdtempSync(join(sites.lab.directory, 'client-'));
      const begun = performance.now();
      const { code, stdout, stderr } = await sites.run(
        ['env', '-C', output, ...client(at, home)],
        LIMIT_SECONDS,
      );
      const seconds = (performance.now() - begun) / 1_000;
      rmSync(output, { recursive: true, maxRetries: 5 });
      const failed = code !== 0 && seconds < LIMIT_SECONDS;
      if (failed) process.stderr.write(`${title} failed: ${stderr}${stdout}\n`);
      return { 'time, s': code === 0 ? seconds : Infinity, errors: Number(failed) };
    },
  };
}

const smbclient =
  (command: string) =>
  ([address, port]: Endpoint, home: string) => [
    ...words(`smbclient -s ${home}/smb.conf -U % -p ${port} //${address}/share -c`),
    command,
  ];

export const PROGRAMS: Readonly<Record<string, Work>> = {
  scp: timed('scp, 30 MB', ssh, ([address, port], home) => {
    const trust = '-oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -oIdentitiesOnly=yes';
    return words(`scp -B -F /dev/null ${trust} -i ${home}/key -P ${port} ${address}:${home}/large .`);
  }),
  smb: timed('smbclient, 30 MB', samba, smbclient('get large')),
  'smb-small': timed('smbclient, 25 files of 40 KB', samba, smbclient('prompt; mget small*')),
  git: timed('git clone of this repository', git, ([address, port]) =>
    words(`git clone -q --bare git://${address}:${port}/repo`),
  ),
  https: timed('10 HTTPS fetches of 300 KB, each on a new connection', https, ([address, port], home) => {
    const trust = `--cacert ${home}/crt --connect-to ::${address}:${port}`;
    return words(`curl -fsS --fail-early ${trust}${' -O https://server/page'.repeat(10)}`);
  }),
};

/** The servers of the real programs. Each runs on a lab's server host, with its own files. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { eventually } from '../../../test/e2e/scenes/cluster.ts';
import { programPath, requirePrograms } from '../../lab/packages.ts';
import { type Endpoint, SERVER, type Sites } from './sites.ts';

/** The Debian package of each program. */
type Packages = Readonly<Record<string, string>>;

const UNITS: Readonly<Record<string, readonly string[]>> = {
  sshd: ['ssh'],
  smbd: ['smbd', 'nmbd'],
  nginx: ['nginx'],
  gtlsserver: ['ngtcp2d'],
};

export function installPrograms(packages: Packages): void {
  const units = Object.keys(packages).flatMap((name) =>
    programPath(name) === undefined ? (UNITS[name] ?? []) : [],
  );
  requirePrograms(packages);
  // Debian starts and enables a daemon that it installs; the benchmark wants the program only.
  if (units.length > 0 && existsSync('/run/systemd/system'))
    execFileSync('systemctl', ['disable', '--now', ...units]);
}

export const words = (text: string): string[] => text.split(' ');

/** The sizes of the files in each directory. The files are named 0, 1, 2, and so on. */
const FILES = {
  short: [2e3],
  document: [300e3],
  medium: [10e6],
  large: [30e6],
  /** From 2 to 220 KB, in mixed order. */
  page: Array.from({ length: 40 }, (_, at) => Math.round(2e3 * 1.128 ** ((at * 7) % 40))),
  /** From 1 to 19 KB. */
  small: Array.from({ length: 300 }, (_, at) => 1e3 + 60 * ((at * 7) % 300)),
  few: Array<number>(25).fill(40e3),
};
type Directory = keyof typeof FILES;
export const REPOSITORY: readonly Directory[] = ['small', 'page', 'medium'];

export const bytesOf = (...directories: readonly Directory[]): number =>
  directories.flatMap((name) => FILES[name]).reduce((sum, size) => sum + size, 0);

export interface Running {
  readonly at: Endpoint;
  /** Holds the keys and settings. The served files are in `www`. */
  readonly home: string;
}

export interface Server {
  /** Its clients included. */
  readonly packages: Packages;
  /** Starts the server once in each lab. */
  start(sites: Sites): Promise<Running>;
}

function server(
  packages: Packages,
  directories: readonly Directory[],
  listen: (sites: Sites, home: string) => Promise<Endpoint>,
): Server {
  const started = new WeakMap<Sites, Running>();
  async function start(sites: Sites): Promise<Running> {
    const known = started.get(sites);
    if (known !== undefined) return known;
    const home = mkdtempSync(join(sites.lab.directory, 'server-'));
    for (const directory of directories)
      for (const [name, size] of FILES[directory].entries()) {
        const path = join(home, 'www', directory, String(name));
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, randomBytes(size));
      }
    const fresh = { home, at: await listen(sites, home) };
    started.set(sites, fresh);
    return fresh;
  }
  return { packages, start };
}

export const ssh = server(
  { sshd: 'openssh-server', scp: 'openssh-client', rsync: 'rsync' },
  ['large', 'small'],
  async (sites, home) => {
    await sites.lab.exec('server', [...words(`ssh-keygen -q -t ed25519 -f ${home}/key -N`), '']);
    // sshd insists on its empty directory for privilege separation.
    mkdirSync('/run/sshd', { recursive: true });
    // With another HOME, a session does not run root's shell profile.
    const settings = `AuthorizedKeysFile=${home}/key.pub StrictModes=no PasswordAuthentication=no PidFile=none SetEnv=HOME=${home}`;
    const options = [...words(settings), 'Subsystem=sftp internal-sftp'].map((one) => `-o${one}`);
    return sites.serve(2_222, [
      ...words(`/usr/sbin/sshd -D -e -f /dev/null -p 2222 -h ${home}/key`),
      ...options,
    ]);
  },
);

export const samba = server({ smbd: 'samba', smbclient: 'smbclient' }, ['large', 'few'], (sites, home) => {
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
    ...['[share]', `path = ${home}/www`, 'guest ok = yes'],
  ];
  writeFileSync(join(home, 'smb.conf'), `${settings.join('\n')}\n`);
  return sites.serve(4_445, words(`smbd --foreground --no-process-group -l ${home} -s ${home}/smb.conf`));
});

export const git = server({ git: 'git' }, REPOSITORY, async (sites, home) => {
  // Random bytes do not compress, and one pack spares the server all work during a clone.
  const settings = '-c core.compression=0 -c user.name=bench -c user.email=bench@example.com';
  for (const command of ['init -q', 'add .', 'commit -qm files', 'repack -adq --window=0'])
    await sites.lab.exec('server', words(`git -C ${home}/www ${settings} ${command}`));
  return sites.serve(9_418, words(`git daemon --export-all --base-path=${home}`));
});

function createCertificate({ lab }: Sites, home: string): Promise<unknown> {
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server';
  return lab.exec('server', words(`openssl ${request} -keyout ${home}/key -out ${home}/crt`));
}

export const nginx = server(
  { nginx: 'nginx-light', curl: 'curl', openssl: 'openssl' },
  ['short', 'document', 'page'],
  async (sites, home) => {
    await createCertificate(sites, home);
    const settings = `daemon off; master_process off; pid ${home}/pid; events {}
      http { access_log off; root ${home}/www; server { listen 8443 ssl http2; ssl_protocols TLSv1.3;
        ssl_certificate ${home}/crt; ssl_certificate_key ${home}/key; } }`;
    writeFileSync(join(home, 'nginx.conf'), settings);
    return sites.serve(8_443, words(`nginx -e stderr -c ${home}/nginx.conf`));
  },
);

export const quic = server(
  { gtlsserver: 'ngtcp2-server', gtlsclient: 'ngtcp2-client', openssl: 'openssl' },
  ['medium'],
  async (sites, home) => {
    await createCertificate(sites, home);
    const { lab, congestion } = sites;
    lab.spawn(
      'server',
      words(`gtlsserver -q --cc=${congestion} -d ${home}/www ${SERVER} 4433 ${home}/key ${home}/crt`),
    );
    const listeners = () => lab.exec('server', ['ss', '-Hlun', 'sport = :4433']);
    await eventually('gtlsserver listens', async () => (await listeners()).stdout !== '');
    return [SERVER, 4_433];
  },
);

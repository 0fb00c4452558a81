/** What a user would pick instead of Arctic: their Debian packages, and how each carries one port across the lab. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Lab, LabProcess } from '../lab/lab.ts';
import { installPackages } from '../lab/packages.ts';

const run = promisify(execFile);

const PACKAGES = {
  '/usr/sbin/haproxy': 'haproxy',
  '/usr/bin/openssl': 'openssl',
  '/usr/bin/kcptun-server': 'kcptun',
} as const;

/** Installs what is missing, with apt-get; needs root. Answers the versions of all. */
export async function installPeers(): Promise<string> {
  const missing = Object.entries(PACKAGES).filter(([path]) => !existsSync(path));
  if (missing.length > 0) {
    const packages = missing.map(([, name]) => name);
    installPackages(packages);
    // Debian starts and enables what it installs; the benchmark wants the program only.
    if (existsSync('/run/systemd/system') && packages.includes('haproxy'))
      await run('systemctl', ['disable', '--now', 'haproxy']);
  }
  const { stdout } = await run('dpkg-query', ['-W', ...Object.values(PACKAGES)]);
  return stdout.trim().replaceAll('\t', ' ').replaceAll('\n', ', ');
}

/** Starts a program of one host with the congestion control its sockets shall have. */
export type StartProgram = (host: 'entry' | 'exit', argv: readonly string[]) => LabProcess;

export interface PeerPlan {
  readonly name: string;
  /** Where clients connect on the entry. */
  readonly listen: number;
  /** Between the two. */
  readonly carrier: number;
  readonly entry: string;
  readonly exit: string;
  readonly target: string;
  /** HAProxy's `nbthread`; undefined is one for each core. */
  readonly threads: number | undefined;
  /** kcptun's windows in packets; 4,096 each by default. */
  readonly windows?: { readonly down: number; readonly up: number };
}

type StartPeer = (lab: Lab, plan: PeerPlan, start: StartProgram) => Promise<readonly LabProcess[]>;

/** One certificate for the exit of every TLS peer, verified by the entry. */
async function certificate(lab: Lab): Promise<{ readonly chain: string; readonly bundle: string }> {
  const chain = join(lab.directory, 'peer.crt');
  const key = join(lab.directory, 'peer.key');
  const bundle = join(lab.directory, 'peer.pem');
  if (!existsSync(bundle)) {
    const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=exit';
    await run('openssl', [...request.split(' '), '-keyout', key, '-out', chain]);
    const { stdout } = await run('cat', [chain, key]);
    writeFileSync(bundle, stdout, { mode: 0o600 });
  }
  return { chain, bundle };
}

function configuration(lab: Lab, host: 'entry' | 'exit', name: string, text: string): string {
  const directory = join(lab.host(host).directory, name);
  mkdirSync(directory, { recursive: true });
  const path = join(directory, 'config');
  writeFileSync(path, text);
  return path;
}

/** `bufferSize` undefined is HAProxy's own default, 16 KiB. TCP mode, TLS 1.3 between the two, certificate verified. */
export const haproxy =
  (bufferSize?: number): StartPeer =>
  async (lab, plan, start) => {
    const { chain, bundle } = await certificate(lab);
    const head = `
global
  maxconn 4000
${plan.threads === undefined ? '' : `  nbthread ${plan.threads}`}
${bufferSize === undefined ? '' : `  tune.bufsize ${bufferSize}\n`}
defaults
  mode tcp
  timeout connect 10s
  timeout client 60s
  timeout server 60s
`;
    const near = `${head}
listen bench
  bind ${plan.entry}:${plan.listen}
  server exit ${plan.exit}:${plan.carrier} ssl verify required ca-file ${chain} verifyhost exit ssl-min-ver TLSv1.3
`;
    const far = `${head}
listen bench
  bind ${plan.exit}:${plan.carrier} ssl crt ${bundle} ssl-min-ver TLSv1.3
  server target ${plan.target}
`;
    return [
      start('exit', ['haproxy', '-db', '-f', configuration(lab, 'exit', plan.name, far)]),
      start('entry', ['haproxy', '-db', '-f', configuration(lab, 'entry', plan.name, near)]),
    ];
  };

/** Its usual tuning for lossy lines: mode `fast2`, ten data to three parity shards, AES, windows that fill 200 Mbit/s. */
export const kcptun: StartPeer = async (_lab, plan, start) => {
  const tuning = '--mode fast2 --crypt aes --ds 10 --ps 3 --nocomp --sockbuf 16777216';
  const { down, up } = plan.windows ?? { down: 4_096, up: 4_096 };
  const buffers = '--smuxver 2 --smuxbuf 33554432 --streambuf 16777216 --quiet';
  const options = (send: number, receive: number): string[] =>
    `${tuning} ${buffers} --sndwnd ${send} --rcvwnd ${receive}`.split(' ');
  const carrier = `${plan.exit}:${plan.carrier}`;
  return [
    start('exit', ['kcptun-server', '-l', carrier, '-t', plan.target, ...options(down, up)]),
    start('entry', [
      'kcptun-client',
      '-l',
      `${plan.entry}:${plan.listen}`,
      '-r',
      carrier,
      ...options(up, down),
    ]),
  ];
};

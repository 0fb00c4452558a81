/**
 * Lab hosts on which the manual can be followed word for word. Each has its name and a private /etc, /opt, /root and parts of /var.
 * Small programs stand in for systemd, ssh and sudo, which do not run in a network namespace.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { shellWord } from '../../../cli/output/shell-word.ts';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { type Lab, ROOT } from '../../../ops/lab/lab.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { journalctl, systemctl } from '../operator/operator-page.ts';
import { eventually } from '../scenes/cluster.ts';
import { sit } from '../scenes/terminal.ts';
import { operate } from '../setup/usual-way.ts';

const AGENT_LOG = '/opt/tillered/agent.log';

/** Stays to hold the namespaces. Its changes live in a tmpfs that only it sees. */
const BOOT = `
  own=$1 name=$2; hostname $name; mount -t tmpfs own $own
  for place in /etc /opt /var/lib /var/log /var/backups; do
    mkdir -p $own$place/upper $own$place/work
    mount -t overlay own -o lowerdir=$place,upperdir=$own$place/upper,workdir=$own$place/work $place
  done
  rm -rf /etc/arctic /opt/tillered /etc/hosts; echo "$3" >/etc/hosts
  if [ -d /run/systemd ]; then mount -t tmpfs own /run/systemd; fi
  echo ready; exec sleep infinity`;

/** The user keeps the capabilities to change ids, which the stand-in for sudo needs. */
const AS_USER = `install -d -o 65534 /var/lib/bob
  setpriv --reuid 65534 --regid 65534 --clear-groups --inh-caps +setuid,+setgid --ambient-caps +setuid,+setgid \\
  env -u ARCTIC_CONFIG -u XDG_CONFIG_HOME USER=bob HOME=/var/lib/bob`;

export async function bootMachines(lab: Lab, programs: Readonly<Record<string, string>>) {
  const bin = join(lab.directory, 'bin');
  mkdirSync(bin);
  const program = (name: string, text: string) => writeFileSync(join(bin, name), text, { mode: 0o755 });
  const script = (name: string, line: string) => program(name, `#!/bin/bash\n${line}\n`);
  script('arctic', `exec ${arcticCommand().map(shellWord).join(' ')} "$@"`);
  program('systemctl', systemctl('arctic agent', '/opt/tillered/agent.pid', AGENT_LOG));
  program('journalctl', journalctl(AGENT_LOG));
  script('ssh', `host=\${1#*@}; shift; exec ${bin}/on-$host "$*"`);
  script('sudo', `exec setpriv --reuid 0 --regid 0 --clear-groups ${bin}/on-$(hostname) "\${*@Q}"`);
  for (const [name, path] of Object.entries(programs)) script(name, `exec ${path} "$@"`);

  const names = ['127.0.0.1 localhost', ...lab.hosts.map(({ name, address }) => `${address.ipv4} ${name}`)];
  for (const host of lab.hosts) {
    const own = join(host.directory, 'own');
    mkdirSync(own);
    const holder = lab.spawn(host.name, [
      'unshare',
      '--mount',
      '--uts',
      'sh',
      '-ec',
      BOOT,
      'sh',
      own,
      host.name,
      names.join('\n'),
    ]);
    await eventually(
      `${host.name} boots`,
      async () => holder.output() === 'ready\n' || Promise.reject(new Error(holder.output())),
    );
    const env = operatorEnvironment(host);
    const settings = Object.entries({ ...env, PATH: `${bin}:${env['PATH']}` }).map(
      ([key, value]) => `${key}=${shellWord(value)}`,
    );
    script(
      `on-${host.name}`,
      `exec nsenter -t ${holder.pid} -m -u -n env ${settings.join(' ')} bash -ec "cd; $1"`,
    );
  }
  const on = (host: string, text: string) => [join(bin, `on-${host}`), text];
  return {
    /** Runs lines in one shell until one fails. */
    run: (host: string, text: string, options: { input?: string; check?: boolean; timeout?: number } = {}) =>
      lab.exec(host, on(host, text), { timeout: 120_000, ...options }),
    /** Likewise as the user `bob`, who may use `sudo` and has no other access to root's files. */
    runAsUser: (host: string, text: string) =>
      lab.exec(host, on(host, `${AS_USER} bash -ec ${shellWord(`cd; ${text}`)}`), { timeout: 120_000 }),
    start: (host: string, text: string) => lab.spawn(host, on(host, text)),
    /** At a terminal. */
    type: (host: string, text: string) =>
      operate(
        sit(
          namespacePath(lab.host(host).namespace),
          on(host, text),
          operatorEnvironment(lab.host(host)),
          ROOT,
        ),
      ),
  };
}

/** The code blocks of a page, or of one of its sections. Each must be taken once, so that a new one cannot stay untried. */
export function blocksOf(page: string, heading?: string) {
  const whole = readFileSync(join(ROOT, 'ops/docs', page), 'utf8');
  const text = heading === undefined ? whole : whole.split(/^## /m).find((one) => one.startsWith(heading));
  if (text === undefined) throw new Error(`${page} has no section: ${heading}`);
  const left = [...text.matchAll(/^```(\w*)\n(.*?)^```$/gms)].map(([, language = '', code = '']) => ({
    language,
    code,
  }));
  return {
    /** The next block that has these words. */
    take(words: string, places: Readonly<Record<string, string>> = {}): string {
      const [block] = left.splice(
        left.findIndex(({ code }) => code.includes(words)),
        1,
      );
      if (!block?.code.includes(words)) throw new Error(`${page} has no further block with: ${words}`);
      return Object.entries(places).reduce((done, [from, to]) => done.replaceAll(from, to), block.code);
    },
    /** The lines of the remaining shell blocks, and the commands after a `$` prompt in the others. */
    lines: (): string[] =>
      left.flatMap(({ language, code }) =>
        language === 'sh' ? code.trim().split('\n') : (code.match(/(?<=^\$ ).*/gm) ?? []),
      ),
    commands: (): string[] => left.flatMap(({ language, code }) => (language === 'sh' ? code : [])),
  };
}

/** The screen has every line of the block, apart from dates, measured figures and the parts that are left out. */
export function showsBlock(t: Test, screen: string, block: string): void {
  const plain = (text: string) =>
    text.replace(/[\d:-]{8,}|\b\d+(\.\d)?\b(?![./])|\s+/g, '').replace(/(?<=Keep).*?(?=\/arctic-root)/g, '');
  for (const line of block.replace(/^\w+[#$] (.*\\\n)*.*/gm, '').split('\n'))
    if (line !== '' && !/\.\.\.|times as fast/.test(line)) t.match(plain(screen), plain(line), line);
}

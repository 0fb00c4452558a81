/** The network namespaces of the tests inherit no setting from the host. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { createLab, ROOT } from '../../ops/lab/lab.ts';
import { IN_NEW_NETWORK } from '../../ops/lab/sysctl-baseline.ts';
import { put } from '../../ops/package/tree.ts';
import { treeFiles } from '../../ops/test/inputs.ts';
import { temporaryDirectory } from '../unit/events/given-log.ts';
import { makeSpaces } from './netns.ts';

/** Values of Docker, Ubuntu, wg-quick and hardening guides, each with the kernel's default. */
const SETTINGS = [
  ['forwarding', 1, 0],
  ['rp_filter', 2, 0],
  ['src_valid_mark', 1, 0],
  ['promote_secondaries', 1, 0],
  ['arp_ignore', 1, 0],
  ['arp_announce', 2, 0],
  ['accept_redirects', 0, 1],
  ['send_redirects', 0, 1],
].flatMap(([name, inherited, wanted]) =>
  ['all', 'default', 'lo'].map((device) => ({
    file: `/proc/sys/net/ipv4/conf/${device}/${name}`,
    inherited,
    wanted,
  })),
);
const READ = ['grep', '.', ...SETTINGS.map(({ file }) => file)] as const;
const WANTED = SETTINGS.map(({ file, wanted }) => `${file}:${wanted}\n`).join('');

t.test('a namespace has the defaults of the kernel, whatever it inherits', async (t) => {
  // The host's own settings must not change, so stand-ins put the inherited values into each new namespace.
  const bin = temporaryDirectory(t);
  const { PATH } = process.env;
  const standIn = (name: string, body: string) =>
    put(join(bin, name), `#!/bin/sh -e\nPATH='${PATH}'\n${body}\n`, 0o755);
  standIn(
    'inherit',
    `${SETTINGS.map(({ file, inherited }) => `echo ${inherited} >${file}`).join('\n')}
    echo >>${bin}/count; exec "$@"`,
  );
  standIn('unshare', `shift; exec unshare --net ${bin}/inherit "$@"`);
  standIn(
    'ip',
    `[ "$1" = -batch ] || exec ip "$@"
    lines=$(cat); echo "$lines" | ip "$@"
    for name in $(echo "$lines" | sed -n 's/^netns add //p'); do ip netns exec "$name" ${bin}/inherit true; done`,
  );
  process.env['PATH'] = `${bin}:${PATH}`;
  t.teardown(() => {
    process.env['PATH'] = PATH;
  });

  const [netns] = await makeSpaces(t, 'baseline');
  t.equal(await netns.exec(...READ), WANTED);
  const lab = await createLab();
  t.teardown(() => lab.destroy());
  t.equal((await lab.exec('client', READ)).stdout, WANTED);
  const [program, ...words] = IN_NEW_NETWORK;
  t.equal(execFileSync(program, [...words, ...READ], { encoding: 'utf8' }), WANTED);
  t.equal(readFileSync(join(bin, 'count'), 'utf8').length, lab.hosts.length + 2, 'each one has inherited');
});

t.test('no other file makes a network namespace', async (t) => {
  const makes = /netns\W+add\b|unshare\W+(-+\w+\W+)*(--net|-[a-z]*n[a-z]*)(?<!-mount)\b/;
  const files = ['ops', 'test']
    .flatMap((room) => treeFiles(ROOT, room))
    .filter((path) => path.endsWith('.ts'));
  t.same(
    files.filter((path) => makes.test(readFileSync(join(ROOT, path), 'utf8'))),
    ['ops/lab/namespaces.ts', 'ops/lab/sysctl-baseline.ts', 'test/kernel/sysctl-baseline.test.ts'],
  );
});

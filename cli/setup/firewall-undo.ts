/** The script that closes what setup has opened in a firewall. It is plain shell, because dpkg runs it too. */
import { appendFileSync, existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Step } from './files.ts';
import { runProgram } from './systemd.ts';

const SCRIPT = 'close-firewall.sh';

const UNDO: readonly (readonly [RegExp, string])[] = [
  [/^ufw (route )?allow (.+)$/, 'ufw $1delete allow $2'],
  [/^(firewall-cmd --permanent) --new-(zone|policy)=(arctic[\w-]*)$/, '$1 --delete-$2=$3'],
];

/** The commands that undo one of `doctor`'s. Pure. */
export function undoOf(command: string): readonly string[] {
  const [, script] = /; sh (\S+)$/.exec(command) ?? [];
  if (script !== undefined)
    return [
      `allow() { for t in iptables ip6tables; do $t -w -D DOCKER-USER "$@" -j ACCEPT; done; }; eval "$(grep '^allow ' ${script})"; rm -f ${script}`,
    ];
  const [, dropIns] = /^for d in (.+?); do /.exec(command) ?? [];
  if (dropIns !== undefined) return [`for d in ${dropIns}; do rm -f $d/arctic.conf; rmdir $d; done`];
  // A zone can be deleted only after the policies that name it.
  return command
    .split('; ')
    .toReversed()
    .flatMap((one) => {
      if (one.includes(' --add-port=')) return one.replaceAll(' --add-port=', ' --remove-port=');
      const [pattern, replacement = ''] = UNDO.find(([form]) => form.test(one)) ?? [];
      return pattern ? one.replace(pattern, replacement) : [];
    });
}

export const recordOpening = (configDir: string, command: string): void =>
  appendFileSync(
    join(configDir, SCRIPT),
    undoOf(command)
      .map((line) => `${line}\n`)
      .join(''),
    { mode: 0o600 },
  );

/** The operator may have deleted a rule or the firewall since, so a failed line stops nothing. */
export async function closeFirewall(configDir: string): Promise<readonly Step[]> {
  const path = join(configDir, SCRIPT);
  if (!existsSync(path)) return [];
  await runProgram('sh', [path], { timeoutMs: 0 });
  rmSync(path);
  return [{ what: "setup's rules in the firewall", done: 'removed' }];
}

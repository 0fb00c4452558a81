/** An operator's first week with the Debian package. */

import t from 'tap';
import { unprotected } from '../../unit/setup/protections.ts';
import type { Machine } from './machine.ts';
import { variantOf } from './releases.ts';
import { APT, agentPid, agentVersion, createSite } from './site.ts';

/** Logs, caches and the state of apt and systemd change by themselves. A package must not touch home directories. */
const HOST_STATE = `
  find / -xdev | grep -Ev '^/(tmp|root/.config|var/(log|cache|tmp|backups|lib/(apt|dpkg|systemd)))(/|$)'
  cat /etc/passwd /etc/group
  ip -br link | cut -d@ -f1; ip rule; ip -6 rule; ip -4 route show table all; nft list ruleset
  systemctl list-units --all --no-legend 'arctic*'
  grep -rs '' /proc/sys/net | grep -Ev 'conntrack_count|fastopen_key|rss_key'`;
const stateOf = async (machine: Machine) => new Set((await machine.sh(HOST_STATE)).split('\n'));

/** Adds 500 routes, and counts the agent's connections to its log. */
const LARGE_WRITE = `cd /tmp; arctic compose export > cluster.yaml
  seq 500 | sed 's|.*|      - {priority: &, dest_cidr: 198.51.100.0/24}|' >> cluster.yaml
  arctic compose apply --yes >/dev/null 2>&1
  ls -l /proc/$(systemctl show -p MainPID --value arctic)/fd | grep -c 'arctic.db$'`;

const setLogFormat = (format: number) => `cd /usr/lib/arctic; LD_LIBRARY_PATH=runtime runtime/node -e "
  require('better-sqlite3')('/opt/tillered/arctic.db').pragma('user_version = ${format}')"`;
const secondsSince = (start: number) => `${((Date.now() - start) / 1_000).toFixed(1)} s`;

t.test('the first week', { timeout: 1_800_000 }, async (t) => {
  const { entry, exit, tree, deb, carries, setUp } = await createSite(t);
  const onBoth = <T>(act: (machine: Machine) => Promise<T>) => Promise.all([entry, exit].map(act));
  t.strictSame(unprotected(tree.directory), [], 'the binaries are hardened');
  const current = deb(tree);
  const before = new Map(await onBoth(async (machine) => [machine, await stateOf(machine)] as const));

  const begun = Date.now();
  await onBoth(async (machine) => {
    t.equal(await machine.sh('for p in node npm git gcc; do command -v $p || true; done'), '', 'a bare host');
    t.match(await machine.sh(`${APT} ${current}`), 'Next step, as root: arctic setup');
  });
  // The exit keeps its log in a directory of its own, so it needs a unit of its own.
  await exit.sh('arctic agent install --no-start --set "DATA_DIR=/srv/event log"');
  t.ok(await setUp(), 'setup proves a connection');
  t.comment(`from nothing to a proven connection: ${secondsSince(begun)}`);
  t.ok(await carries());
  t.equal(Number(await entry.sh(LARGE_WRITE)), 2, 'a large write runs on the thread with its own connection');
  t.match(await entry.sh('systemctl show -p FragmentPath arctic'), '/lib/systemd/system/arctic.service');
  t.match(await entry.sh('zcat /usr/share/man/man1/arctic.1.gz'), `.TH ARCTIC 1 "${tree.date}"`);
  t.match(await entry.sh('bash -c ". /usr/share/bash-completion/completions/arctic; complete -p"'), 'arctic');
  await onBoth(async (machine) => {
    const exposure = /level for arctic\.service: ([\d.]+)/.exec(
      await machine.sh('systemd-analyze security arctic'),
    )?.[1];
    t.ok(Number(exposure) <= 2.6, `exposure ${exposure}`);
    t.match(await machine.sh('arctic doctor'), /installation +ok|ok +installation/);
  });
  const changed = await exit.attempt('arctic setup --yes --no-service --parent-interface lan0');
  t.match(changed.stdout, 'The running agent still uses its old settings');
  await exit.sh('arctic agent install --set PARENT_INTERFACE=wan0');

  await onBoth((machine) => machine.powerOff().then(machine.boot));
  t.ok(await carries(), 'after a reboot');

  const [frozen, healthy] = await onBoth(agentPid);
  await entry.sh(`kill -STOP ${frozen}; while kill -0 ${frozen}; do sleep 1; done`);
  t.match(await entry.sh('journalctl -u arctic'), 'Watchdog timeout');
  t.ok(await carries(), 'after the watchdog ended a frozen agent');
  t.equal(await agentPid(exit), healthy, 'the watchdog leaves a healthy agent alone');

  const next = deb(variantOf(tree, '100.0.0', 'sound'));
  await entry.sh(`${APT} ${next}`);
  await exit.sh(`arctic agent upgrade ${next}`);
  t.same(await onBoth(agentVersion), ['100.0.0', '100.0.0']);
  t.ok(await carries(), 'after an upgrade');

  const fails = async (machine: Machine, command: string, code: number, reason: RegExp) => {
    const start = Date.now();
    const result = await machine.attempt(command);
    t.comment(`${command}: ${secondsSince(start)}\n${result.stdout}`);
    t.match(result, { code, stdout: reason });
    t.match(result.stdout, 'The previous agent, arctic v100.0.0, is running');
    t.equal(await agentVersion(machine), '100.0.0');
    t.match(await machine.sh('dpkg -s arctic'), /^Status: install ok installed$.*^Version: 100\.0\.0$/ms);
    t.equal(await machine.sh('dpkg --verify arctic'), '');
  };
  const pid = await agentPid(entry);
  await fails(
    entry,
    `${APT} ${deb(variantOf(tree, '100.0.1', 'incomplete'))}`,
    100,
    /better_sqlite3\.node is missing/,
  );
  await entry.sh(setLogFormat(99));
  await fails(entry, `${APT} ${current}`, 100, /has format 99/);
  await entry.sh(setLogFormat(3));
  t.equal(await agentPid(entry), pid, 'a refused upgrade stops nothing');
  await fails(entry, `${APT} ${deb(variantOf(tree, '100.0.2', 'failing'))}`, 100, /did not become ready/);
  await fails(exit, `arctic agent upgrade ${deb(variantOf(tree, '100.0.3', 'hanging'))}`, 3, /timed out/);
  t.ok(await carries(), 'after failed upgrades');

  await exit.sh(`systemctl stop arctic; ${APT} ${current}`);
  t.equal(await agentPid(exit), '0', 'a stopped agent stays stopped');
  await exit.sh('systemctl start arctic');
  await entry.sh(`${APT} ${current}`);
  t.same(await onBoth(agentVersion), [tree.version, tree.version]);
  t.ok(await carries(), 'after the change of a stopped and a running agent');

  await exit.sh('apt-get remove -y arctic');
  t.equal(await agentPid(exit), '0');
  t.match(await exit.sh(`${APT} ${current}`), 'arctic agent install');
  await exit.sh('arctic agent install');
  t.ok(await carries(), 'a removal keeps the data');

  for (const [machine, was] of before) {
    await machine.sh('apt-get purge -y arctic');
    const is = await stateOf(machine);
    const differences = [...was, ...is].filter((line) => was.has(line) !== is.has(line));
    t.same(differences, [], 'a purge leaves the host as it was');
  }
});

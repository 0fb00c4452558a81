/** The drop-in that keep-rules.sh writes at shutdown. The script runs beside a stand-in for systemctl, with a /run of its own. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { installedPath } from '../../../src/installation.ts';
import { temporaryDirectory } from '../events/given-log.ts';

const UNIT = String.raw`# /lib/systemd/system/nftables.service
[Service]
ExecReload=/usr/sbin/nft flush ruleset
ExecStop=/usr/sbin/nft flush ruleset
# ExecStop=/bin/false \
ExecStopPost=/bin/true

# /etc/systemd/system/nftables.service.d/save.conf
[Service]
ExecStop=
ExecStop=-/bin/sh -c 'echo "flush ruleset" >/etc/%N.conf; \
# The rules follow.
  nft list ruleset >>/etc/%N.conf; nft -s "flush ruleset"; logger saved'
ExecStop = /sbin/nft flush  ruleset
`;

t.test('only the flush is left out of the commands that stop nftables.service', async (t) => {
  const directory = temporaryDirectory(t);
  const systemctl = `#!/bin/sh
    case $1 in
      is-system-running) echo stopping ;;
      cat | show) cat ${directory}/unit ;;
      daemon-reload) cat ${directory}/run/*/*/*/zz-arctic.conf ;;
    esac`;
  writeFileSync(join(directory, 'unit'), UNIT);
  writeFileSync(join(directory, 'systemctl'), systemctl, { mode: 0o755 });
  const script = readFileSync(installedPath('ops/systemd/keep-rules.sh'), 'utf8').replaceAll(
    '=/run/',
    `=${directory}/run/`,
  );
  const env = { PATH: `${directory}:${process.env['PATH']}` };
  t.same(execFileSync('sh', ['-c', script], { env, encoding: 'utf8' }).trim().split('\n'), [
    '[Service]',
    'ExecStop=',
    'ExecStop=/usr/sbin/nft list tables',
    'ExecStop=',
    `ExecStop=-/bin/sh -c 'echo "flush ruleset" >/etc/%N.conf;    nft list ruleset >>/etc/%N.conf; nft -s "list tables"; logger saved'`,
    'ExecStop = /sbin/nft list tables',
  ]);
});

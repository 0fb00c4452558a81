import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { GUARD_UNIT_PATH, renderGuardUnit, UNIT_PATH } from '../../../cli/setup/unit.ts';
import { installedPath } from '../../../src/installation.ts';
import { createHome } from '../cli/run-cli.ts';

const PACKAGED = {
  program: ['/usr/bin/arctic', 'agent'],
  environmentFile: '/etc/arctic/arctic.env',
  dataDir: '/srv/volume',
  configDir: '/etc/arctic',
  environment: {},
};

t.test('the guard waits neither for the data nor for anything that needs the network', async (t) => {
  t.equal(
    renderGuardUnit(PACKAGED, () => false),
    readFileSync(installedPath('ops/systemd/arctic-guard.service'), 'utf8'),
  );
  const unit = renderGuardUnit({ ...PACKAGED, configDir: '/nfs' }, (name) =>
    ['/nfs', 'nftables.service'].includes(name),
  );
  t.strictSame(unit.match(/^(After|RequiresMountsFor)=.*/gm), [
    'RequiresMountsFor=/usr/bin/arctic',
    'After=netfilter-persistent.service',
  ]);
});

t.test('the guard is installed and removed with the agent', async (t) => {
  const { directory, run, remove } = createHome();
  t.teardown(remove);
  await run(['agent', 'install', '--root', directory, '--set', 'CONFIG_DIR=/srv/a b']);
  const [unit, saved] = [join(directory, GUARD_UNIT_PATH), join(directory, 'srv/a b/guard.json')];
  t.match(readFileSync(join(directory, UNIT_PATH), 'utf8'), /^Wants=.* arctic-guard\.service$/m);
  t.match(readFileSync(unit, 'utf8'), /^ExecStart=.*main\.[jt]s"? agent --load-guard$/m);
  t.match(readFileSync(unit, 'utf8'), '\nEnvironmentFile=-/srv/a b/arctic.env\n');
  writeFileSync(saved, '{}');
  await run(['agent', 'uninstall', '--root', directory, '--yes']);
  t.strictSame([unit, saved].filter(existsSync), []);
});

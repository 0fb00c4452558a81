/** A host as Docker makes it with `read_only: true`: only the agent's volume is writable. */
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { createCluster } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';

const READ_ONLY = `mount --bind "$DATA_DIR" "$DATA_DIR"
  for place in /tmp /var/tmp; do mount --rbind $place $place; mount -o remount,bind,ro $place; done
  exec env -u TMPDIR "$@"`;

t.test('a backup is checked without a writable /tmp', async (t) => {
  const cluster = await createCluster();
  t.teardown(() => cluster.lab.destroy());
  const { dataDir } = cluster.member(0).agent;
  const file = join(cluster.lab.directory, 'backup.tar.gz');
  t.match(await operator(cluster, 0)('backup', file), { code: 0 });
  const boxed = (...argv: string[]) =>
    cluster.lab.exec(
      'entry',
      ['env', `DATA_DIR=${dataDir}`, 'unshare', '--mount', 'sh', '-ec', READ_ONLY, 'sh', ...argv],
      { check: false },
    );
  t.match(await boxed('mktemp'), { stderr: /Read-only/ });
  t.match(await boxed(...arcticCommand(), 'log', 'verify', '--full', '--db', file), {
    code: 0,
    stderr: /^$/,
  });
});

import { join } from 'node:path';
import t from 'tap';
import { backUpLog } from '../../../events/log/backup.ts';
import { verifyLog } from '../../../events/proof/verify.ts';
import { openHost, operator, routeAdded, temporaryDirectory } from './given-log.ts';

t.test('a backup is of one moment, although the agent writes between its steps', async (t) => {
  const directory = temporaryDirectory(t);
  const [path, copy] = [join(directory, 'arctic.db'), join(directory, 'copy.db')];
  const log = openHost({ path });
  log.append([routeAdded(1)], operator);
  await backUpLog(path, copy, () => log.append([routeAdded(log.head + 1)], operator));
  t.ok(log.head > 1);
  log.close();
  t.has(verifyLog({ path: copy }), { events: 1, fault: undefined });
});

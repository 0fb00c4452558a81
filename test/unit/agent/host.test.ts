import t from 'tap';
import { logError } from '../../../events/log/errors.ts';
import { mayPass } from '../../../src/host/requirements.ts';
import { fileRefusal } from '../../../src/identity/private-file.ts';

const refused = (code: string): Error => Object.assign(new Error('as the system says it'), { code });

t.test('only what may be over by itself is worth another start', async (t) => {
  for (const [error, worth] of [
    [logError('/data/arctic.db', 'open', refused('SQLITE_FULL')), true],
    [logError('/data/arctic.db', 'open', refused('SQLITE_IOERR_SHMSIZE')), true],
    [logError('/data/arctic.db', 'open', refused('SQLITE_NOTADB')), false],
    [fileRefusal('write', '/etc/arctic/recovery.token', refused('ENOSPC')), true],
    [fileRefusal('write', '/etc/arctic/recovery.token', refused('EACCES')), false],
    [refused('EADDRNOTAVAIL'), true],
    [refused('EADDRINUSE'), false],
  ] as const)
    t.equal(mayPass(error), worth, String(error));
});

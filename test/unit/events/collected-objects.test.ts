/** Fails on Node 24.20 when better-sqlite3 is compiled without ops/setup/plain-object-wrap.h. */
import { spawnSync } from 'node:child_process';
import t from 'tap';

const DISCARDED = {
  statements: "db.prepare('SELECT 1')",
  pragmas: "db.pragma('user_version')",
  iterators: 'Array.from(kept.iterate())',
  connections: "new Database(':memory:').close()",
};

for (const [kind, discard] of Object.entries(DISCARDED))
  t.test(`the process survives the collection of ${kind}`, async (t) => {
    const script = `
      const Database = require('better-sqlite3');
      const db = new Database(':memory:');
      const kept = db.prepare('SELECT 1');
      for (let round = 0; round < 200; round += 1)
        setImmediate(() => {
          ${discard};
          for (let at = 0; at < 50_000; at += 1) globalThis.garbage = { at };
        });`;
    const { status, stderr } = spawnSync(process.execPath, ['-e', script], {
      cwd: import.meta.dirname,
      encoding: 'utf8',
    });
    t.equal(status, 0, stderr);
  });

/** The reader and the writer of arctic.env against the systemd of Debian 12 and 13. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { mergeEnvironment, parseEnvironmentFile } from '../../../cli/config/environment-file.ts';
import { hostBinaries } from '../../../ops/package/binaries.ts';
import fc from '../../properties.ts';
import { anyFile, anyValue, CASES } from '../../unit/setup/environment-cases.ts';
import { createSite } from './site.ts';

t.test('a unit gets the values that the command line reads and writes', { timeout: 1_800_000 }, async (t) => {
  const { entry, exit, shared } = await createSite(t, {}, hostBinaries());
  for (const machine of [entry, exit]) {
    const version = Number((await machine.sh('systemctl --version')).split(' ')[1]);
    const agrees = async (file: Buffer, values: object): Promise<void> => {
      writeFileSync(join(shared, 'env'), file);
      await machine.sh('systemd-run -q --wait -p EnvironmentFile=-/mnt/env cp /proc/self/environ /mnt/seen');
      const seen = readFileSync(join(shared, 'seen'), 'utf8').matchAll(/(?<=^|\0)([ABCx]+)=([^\0]*)/g);
      const found = Object.fromEntries([...seen].map(([, name, value]) => [name, value]));
      t.strictSame(values, found, `systemd ${version}: ${file.toString('hex')}`);
    };
    for (const [text, values] of CASES) await agrees(Buffer.from(text, 'latin1'), values);
    for (const [file, A] of await fc.sample(fc.tuple(anyFile, anyValue), 300)) {
      const { values } = parseEnvironmentFile(file, () => version);
      await agrees(file, values);
      const merged = mergeEnvironment(file, { A }, () => version);
      if (merged !== undefined) await agrees(merged, { ...values, A });
    }
  }
});

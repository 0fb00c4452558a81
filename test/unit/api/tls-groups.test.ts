import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ConnectionOptions, connect } from 'node:tls';
import t from 'tap';
import { createHarness } from './harness.ts';

const read = (name: string) => readFileSync(join(import.meta.dirname, 'tls', name));

t.test('a client cannot choose a key exchange that costs more than its budget is charged', async (t) => {
  const { port } = await createHarness(t, {
    tls: { cert: read('test.crt'), key: read('test.key') },
  }).listening();
  async function connects(options: ConnectionOptions): Promise<boolean> {
    const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...options });
    return once(socket, 'secureConnect')
      .then(
        () => true,
        () => false,
      )
      .finally(() => socket.destroy());
  }
  for (const ecdhCurve of ['X25519', 'P-256', 'P-384', 'ffdhe8192:P-256'])
    t.ok(await connects({ ecdhCurve }), ecdhCurve);
  for (const ecdhCurve of ['P-521', 'ffdhe3072', 'ffdhe8192'])
    t.notOk(await connects({ ecdhCurve }), ecdhCurve);
  t.ok(await connects({ maxVersion: 'TLSv1.2' }), 'TLS 1.2');
});

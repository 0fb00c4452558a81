/** The checks of a TLS connection read facts of the TCP socket under it. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { connect } from 'node:tls';
import t from 'tap';
import { identifyServiceClients } from '../../../src/api/auth/service-clients.ts';
import { limitStrangers } from '../../../src/api/limits/strangers.ts';

const [cert, key] = ['crt', 'key'].map((kind) => readFileSync(`${import.meta.dirname}/tls/test.${kind}`));
const clock = { now: () => 0, monotonic: () => 0, after: () => () => {} };
const CHECKS = {
  "a service's client": (server) =>
    identifyServiceClients(server, { services: new Map() }, () => ({
      serviceId: 'svc',
      address: '10.1.0.2',
    })),
  'a stranger': (server) => limitStrangers(server, { clock, warn() {}, isExempt: () => false }),
};

async function accept(t, check, isHidden: boolean) {
  const server = createServer({ cert, key });
  check(server);
  if (isHidden)
    server.prependListener('secureConnection', (socket) => Object.assign(socket, { _parent: null }));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect({ port: server.address().port, host: '127.0.0.1', rejectUnauthorized: false });
  client.on('error', () => {});
  t.teardown(() => {
    client.destroy();
    server.close().closeAllConnections();
  });
  return (await once(server, 'secureConnection'))[0];
}

for (const [name, check] of Object.entries(CHECKS))
  t.test(name, async (t) => {
    t.equal((await accept(t, check, false)).destroyed, false, 'this version of Node names the TCP socket');
    t.equal((await accept(t, check, true)).destroyed, true, 'without it the connection ends');
  });

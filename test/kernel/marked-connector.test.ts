/** The agent's own connections over TLS: whom they trust. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { Agent, request } from 'undici';
import { createMarkedConnector, dialMarked } from '../../src/kernel/marked-connector.ts';
import { loadAddon } from '../../src/native/addon.ts';

const read = (name: string) => readFileSync(join(import.meta.dirname, '../unit/api/tls', name));

t.test('a certificate that no authority signed is taken from a member only', async (t) => {
  const heard: unknown[] = [];
  const server = createServer({ cert: read('test.crt'), key: read('test.key') }, ({ headers }, response) => {
    heard.push(headers.authorization);
    response.end();
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const shown: string[] = [];
  const resolver = { lookup: async (host: string) => [host], prefer() {} };
  const ask = async (isMember: boolean) => {
    const knows = (fingerprint: string) => {
      shown.push(fingerprint);
      return isMember;
    };
    const dispatcher = new Agent({
      connect: createMarkedConnector({ addon: loadAddon(), mark: 0, timeoutMs: 5_000, knows, resolver }),
    });
    t.teardown(() => dispatcher.destroy());
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`;
    return request(url, { dispatcher, headers: { authorization: 'secret' } });
  };
  await t.rejects(ask(false), {
    code: 'ERR_TLS_CERT_ALTNAME_INVALID',
    message: /neither belongs to a member/,
  });
  t.same(heard, [], 'a stranger is told nothing');
  t.equal((await ask(true)).statusCode, 200);
  t.same(heard, ['secret']);
  const accepted = execFileSync('ss', ['-Htin', `sport = :${(server.address() as AddressInfo).port}`], {
    encoding: 'utf8',
  });
  t.ok(Number(/ mss:(\d+)/.exec(accepted)?.[1]) <= 1220, "even the server's segments fit any path");
  t.match(shown, [/^([0-9A-F]{2}:){31}[0-9A-F]{2}$/, shown[0]]);
});

t.test(
  'a dial that fails at the remembered address tries the one that a lookup has found meanwhile',
  async (t) => {
    const server = createTcpServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    t.teardown(() => server.close());
    const answers = [['127.0.0.2'], ['127.0.0.1']];
    const resolver = { lookup: async () => answers.shift() ?? [], prefer() {} };
    const target = {
      protocol: 'http:',
      hostname: 'moved',
      port: `${(server.address() as AddressInfo).port}`,
    };
    const socket = await dialMarked({ addon: loadAddon(), mark: 0, timeoutMs: 5_000, resolver }, target);
    t.equal(socket.remoteAddress, '127.0.0.1');
    socket.destroy();
  },
);

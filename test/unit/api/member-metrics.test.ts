/** Prometheus discovers and scrapes every member through a full one. A limited member answers what it likes. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { gzipSync } from 'node:zlib';
import t from 'tap';
import { withBranch } from './branch.ts';

t.test('the metrics of members', async (t) => {
  let answer: string | Buffer = '';
  const asked: IncomingMessage[] = [];
  const server = createServer((request, response: ServerResponse) => {
    asked.push(request);
    response.setHeader('content-type', 'text/plain; version=1.0.0; escaping=allow-utf-8');
    if (typeof answer !== 'string') response.setHeader('content-encoding', 'gzip');
    response.end(answer);
  }).listen(0, '127.0.0.1');
  t.teardown(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const hq = await withBranch(t, `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const { send, token, branch } = hq;
  const [self, lyon] = [hq.identity.peerId, hq.admit('lyon', { endpoint: 'http://127.0.0.1:1' })];
  const serviceFrom = async (name: string, source_peer_id: string) =>
    (await send('POST', '/v1/services', { token, body: { name, source_peer_id, target_peer_id: self } })).body
      .id;
  const [own, other] = [await serviceFrom('own', branch), await serviceFrom('other', lyon)];
  const pathOf = (id: string) => `/v1/peers/${id}/metrics`;
  const scrape = (text: string | Buffer) => {
    answer = text;
    return send('GET', pathOf(branch), { token });
  };

  await t.test('every member is a target at this agent', async (t) => {
    const twin = hq.admit('lyon', { endpoint: 'http://127.0.0.1:2' });
    const { body } = await send('GET', '/v1/metrics/targets', { token, headers: { host: 'hq:8080' } });
    const targets: { labels: Record<string, string> }[] = body;
    t.strictSame(
      targets.find(({ labels }) => labels['instance'] === 'branch'),
      {
        targets: ['hq:8080'],
        labels: {
          __scheme__: 'http',
          __metrics_path__: pathOf(branch),
          __meta_arctic_peer_id: branch,
          __meta_arctic_role: 'limited',
          instance: 'branch',
        },
      },
    );
    t.equal(new Set(targets.map(({ labels }) => labels['instance'])).size, 4, 'also with a name twice');
    await send('DELETE', `/v1/peers/${twin}`, { token });
    t.equal((await send('GET', '/v1/metrics/targets', { token })).body.length, 3);
    t.equal((await send('GET', pathOf(twin), { token })).status, 404);
    t.match((await send('GET', pathOf(self), { token })).text, `peer_id="${self}"`);
  });

  await t.test('it takes a credential, also on this host, and no member may ask', async (t) => {
    for (const path of ['/v1/metrics/targets', pathOf(self), pathOf(branch)]) {
      t.equal((await send('GET', path, { remoteAddress: '127.0.0.1' })).status, 401, path);
      t.ok((await hq.asBranch('GET', path, { token })).status >= 400, path);
    }
    t.equal(asked.length, 0);
  });

  await t.test("an agent's own text passes unchanged, and the branch sees no credential", async (t) => {
    const honest = (await send('GET', '/metrics', { token })).text
      .replaceAll(self, branch)
      .replaceAll(/^(.*service="svc_.*)?\n/gm, '');
    t.match(await scrape(gzipSync(honest)), { status: 200, headers: { 'content-type': /version=0\.0\.4/ } });
    t.equal((await scrape(honest)).text, honest);
    t.has(asked[0], { url: '/metrics', headers: { 'accept-encoding': 'gzip' } });
    t.notMatch(JSON.stringify(asked[0]?.headers), token);
    const given = asked[0]?.headers.authorization?.slice('Bearer '.length) ?? '';
    t.equal((await send('GET', '/v1/peers', { token: given })).status, 401, 'its token works only there');
  });

  await t.test('a branch cannot pose as another site', async (t) => {
    for (const [line, error] of [
      ['arctic_members{instance="lyon"} 1', /label instance/],
      ['arctic_members{job="node"} 1', /label job/],
      ['arctic_members{__name__="up"} 1', /not an Arctic metric/],
      ['up 1', /not an Arctic metric/],
      ['arctic_members 1 1700000000000', /not an Arctic metric/],
      ['# HELP arctic_members x\rup 1', /not an Arctic metric/],
      [`arctic_members{a="${'x'.repeat(2_000)}"} 1`, /not an Arctic metric/],
    ] as const)
      t.match(await scrape(`${line}\n`), { status: 503, body: { error } }, line.slice(0, 50));
    const claims = [
      `arctic_info{peer_id="${lyon}"} 1`,
      `arctic_x{service="${other}",name="other"} 1`,
      `arctic_x{service="${own}",name="other"} 2`,
      `arctic_x{name="other",uplink="a;$(b)\\",instance=\\"c"} +Inf`,
    ].join('\n');
    const passed = [
      `arctic_info{peer_id="${branch}"} 1`,
      `arctic_x{service="${own}",name="own"} 2`,
      'arctic_x{name="",uplink="a___b____instance___c"} +Inf\n',
    ].join('\n');
    t.equal((await scrape(claims)).text, passed);
    const byHeader = await send('GET', '/metrics', { token, headers: { 'x-arctic-peer': branch } });
    t.equal(byHeader.text, passed);
  });

  await t.test('a branch cannot exhaust this agent or Prometheus', async (t) => {
    const flood = '\n'.repeat(5 * 1_048_576);
    t.match(await scrape(flood), { status: 503, body: { error: /larger than 4 MiB/ } });
    t.match(await scrape(gzipSync(flood)), { status: 503, body: { error: /too large/ } });
    const series = (round: number) =>
      Array.from({ length: 11_000 }, (_, at) => `arctic_x{a="${round}-${at}"} 1\n`).join('');
    t.equal((await scrape(series(1))).status, 200);
    t.match(await scrape(series(2)), { status: 503, body: { error: /limit of 20000 series/ } });
    t.equal((await scrape('arctic_members 3\n')).status, 200, 'known series still pass');
    const later = hq.clock.monotonic() + 4 * 3_600_000;
    hq.clock.monotonic = () => later;
    t.equal((await scrape('arctic_new 1\n')).status, 200, 'and new ones do again later');
  });
});

/** A service over KCP through two real agents on a long, lossy link: both ways, over TCP while UDP is shut, and back. */

import { createHash, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { conditionsOf, raised } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { createCluster, eventually } from '../scenes/cluster.ts';

interface ServiceAnswer {
  readonly carried_by: { transport: string; reason: string; round_trip_ms: number | null } | null;
}

const SIZE = 2 * 1024 * 1024;

t.setTimeout(260_000);
t.test('kcp', { timeout: 240_000 }, async (t) => {
  const cluster = await createCluster({ link: { rateMbit: 100, delayMs: 20, lossPercent: 5, queueMs: 50 } });
  t.teardown(() => cluster.lab.destroy());
  const { lab } = cluster;
  const [entry, exit] = [cluster.member(0), cluster.member(1)];
  const target = lab.host('server').address.ipv4;
  const content = randomBytes(SIZE);
  const sum = createHash('sha256').update(content).digest('hex');
  const file = join(lab.host('client').directory, 'file.bin');
  const script = join(lab.host('server').directory, 'echo.mjs');
  writeFileSync(file, content);
  writeFileSync(
    script,
    `import { createServer } from 'node:http';
createServer((request, response) => request.pipe(response)).listen(8000, '::', () => console.log('ready'));\n`,
  );
  const server = lab.spawn('server', [process.execPath, script]);
  await eventually('the server', async () => server.output().includes('ready'));

  /** Sends the file and takes it back, on a connection of its own. */
  async function roundTrip(): Promise<string> {
    const output = join(lab.host('client').directory, 'back.bin');
    const argv = [
      'curl',
      '-sS',
      '--max-time',
      '60',
      '--data-binary',
      `@${file}`,
      '-o',
      output,
      `http://${target}:8000/`,
    ];
    const run = await lab.exec('client', argv, { timeout: 90_000, check: false });
    if (run.code !== 0) {
      const ends = [entry, exit].map(
        ({ agent }) => `${agent.host.name}:\n${agent.process.output().slice(-3_000)}`,
      );
      throw new Error(`curl: exit ${run.code}: ${run.stderr}\n${ends.join('\n')}`);
    }
    return createHash('sha256').update(readFileSync(output)).digest('hex');
  }
  async function service(id: string, member = entry): Promise<ServiceAnswer> {
    const answer = await member.agent.request('GET', `/v1/services/${id}`, { token: member.token });
    return answer.json<ServiceAnswer>();
  }

  const created = await entry.agent.request('POST', '/v1/services', {
    token: entry.token,
    body: { name: 'lossy', target_peer_id: exit.identity.peer_id, transport_type: 'kcp' },
  });
  t.equal(created.status, 201);
  const { id } = created.json<{ id: string }>();
  const routed = await entry.agent.request('POST', `/v1/services/${id}/routes`, {
    token: entry.token,
    body: { routes: [{ priority: 100, dest_cidr: `${target}/32` }] },
  });
  t.equal(routed.status, 201);
  await applied(cluster.members);
  await eventually('KCP carries', async () => (await service(id)).carried_by?.transport === 'kcp');

  await t.test('both ways, whole', async (t) => {
    t.equal(await roundTrip(), sum);
    const { carried_by } = await service(id);
    t.match(carried_by, { transport: 'kcp' });
    t.ok((carried_by?.round_trip_ms ?? 0) >= 39, `${carried_by?.round_trip_ms} ms, not under the link's 40`);
    t.equal((await service(id, exit)).carried_by, null, 'only the source knows');
  });

  await t.test('over TCP while UDP is shut, with a condition that says so, and back', async (t) => {
    const rules =
      'table inet shut { chain in { type filter hook input priority -300; udp dport 61000 drop; }; }';
    await lab.exec('exit', ['nft', rules]);
    // One way only: what the exit sends still arrives. The entry asks every 5 s, and doubts after 2 s without an answer.
    await sleep(8_000);
    t.equal(await roundTrip(), sum, 'new connections go over TCP long before KCP is given up');
    await eventually(
      'the entry notices',
      async () => (await service(id)).carried_by?.transport === 'tcp',
      90_000,
    );
    t.equal(await roundTrip(), sum);
    await raised(entry, 'peer-kcp-silent', '61000');
    await lab.exec('exit', ['nft', 'delete table inet shut']);
    await eventually('KCP is back', async () => (await service(id)).carried_by?.transport === 'kcp', 60_000);
    for (const code of ['peer-kcp-silent', 'peer-ports-closed']) t.same(await conditionsOf(entry, code), []);
    t.equal(await roundTrip(), sum);
  });

  await t.test('auto says what it chose, and why', async (t) => {
    const fixed = (await service(id)).carried_by?.reason;
    const put = { token: entry.token, body: { transport_type: 'auto' } };
    t.equal((await entry.agent.request('PUT', `/v1/services/${id}`, put)).status, 200);
    await eventually('it takes KCP for a reason that it has measured', async () => {
      const { carried_by } = await service(id);
      return carried_by?.transport === 'kcp' && carried_by.reason !== fixed && /\d/.test(carried_by.reason);
    });
    t.equal(await roundTrip(), sum);
  });
});

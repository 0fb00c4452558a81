/** Uplinks by the command line, against the real API over a real log. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { undoCommand } from '../../../src/console/undo.ts';
import type { Counted } from '../../../src/measurements/contract.ts';
import { createHarness } from '../api/harness.ts';
import { createHome } from './run-cli.ts';

t.setTimeout(180_000);

t.test('uplinks are declared, refused, exported, rolled back and counted', async (t) => {
  const readings: Counted[] = [];
  const agent = createHarness(t, {
    isInPlace: true,
    counted: () => readings.pop() ?? { services: [], clients: [], lines: [] },
  });
  const home = createHome();
  t.teardown(() => home.remove());
  const { port } = await agent.listening();
  const [license, file] = ['license.json', 'cluster.yaml'].map((name) => join(home.directory, name)) as [
    string,
    string,
  ];
  const run = (line: string) => home.run(line.split(' '));
  const good = async (line: string) => {
    const { code, stdout, stderr } = await run(line);
    t.equal(code, 0, `${line}\n${stderr}`);
    return stdout;
  };
  writeFileSync(license, JSON.stringify(agent.license()));
  await good(`bootstrap --url http://127.0.0.1:${port} --license-file ${license} --name paris`);
  const update = 'peers update paris';
  const record = (event: AnyNewEvent) =>
    agent.log.append([event], { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' });

  for (const [flags, fault] of [
    ['--uplinks wan/1', /"wan\/1" is not an uplink/],
    ['--uplinks lo', /lo does not lead to the internet/],
    ['--uplinks eth0@192.0.2.01', /is not an IP address/],
    ['--uplinks eth0@224.0.0.1', /cannot be a gateway/],
    ['--uplinks a@fe80::1 --standby-uplinks a@FE80:0::1', /a@fe80::1 is named twice/],
    ['--uplinks a,b,c --standby-uplinks d,e', /at most 4 uplinks/],
    ['--standby-uplinks lte0', /needs an active uplink/],
  ] as const)
    t.match((await run(`${update} ${flags}`)).stderr, fault);

  const exported = async () => {
    const { uplinks, standby_uplinks } = parse(await good('compose export')).peers[0];
    return [uplinks, standby_uplinks];
  };
  await good(`${update} --uplinks wan1,wan2`);
  t.match(await good(`${update} --standby-uplinks lte0`), /Uplinks: +wan1, wan2, lte0 \(standby\)/);
  t.match(await good('history paris'), 'uplinks of peer paris set to wan1, wan2, lte0 (standby)');
  const write = (more: string) =>
    writeFileSync(
      file,
      `version: v1\npeers:\n  - { name: paris, address: "192.0.2.1:8080"${more} }\nservices: []\n`,
    );
  const ask = `--url http://127.0.0.1:${port}`;
  write('');
  await good(`compose diff ${file} ${ask}`);
  write(', uplinks: [wan1, wan1]');
  t.match((await run(`compose validate ${file}`)).stderr, /cluster\.yaml:3:\d+: wan1 is named twice/);
  write(', uplinks: wan2, standby_uplinks: []');
  t.match(await good(`compose apply ${file} --yes ${ask}`), 'uplinks: [wan1, wan2] -> [wan2]');
  t.strictSame(await exported(), [['wan2'], undefined]);
  await good('compose rollback --yes');
  t.strictSame(await exported(), [['wan1', 'wan2'], ['lte0']]);
  const config = parse(readFileSync(home.configPath, 'utf8'));
  const { client_id, client_secret } = config.clusters[config.current_cluster];
  const token = await agent.token(client_id, client_secret);
  const undoneSince = async (from: number) => {
    const { changes } = (await agent.send('GET', `/v1/timeline/difference?from=${from}`, { token })).body;
    return undoCommand(changes[0], changes, { id: '' })?.replace(/^.*? --/, '--');
  };
  const declaredAt = agent.log.head;
  await good(`${update} --uplinks= --standby-uplinks=`);
  t.strictSame(await exported(), [undefined, undefined]);
  t.equal(await undoneSince(declaredAt), '--uplinks wan1,wan2 --standby-uplinks lte0');
  const clearedAt = agent.log.head;
  await good(`${update} --uplinks wan1`);
  t.equal(await undoneSince(clearedAt), "--uplinks ''");

  const old = agent.admit('rome');
  const successor = agent.admit('milan');
  record({ type: 'peer.uplinks_set', entity: old, data: { uplinks: ['dsl'], standby_uplinks: [] } });
  await good('peers replace rome milan --yes');
  t.same(agent.views.peers.get(successor)?.uplinks, ['dsl']);

  await agent.measurements.start();
  readings.push({
    services: [],
    clients: [],
    lines: [{ peerId: agent.admit('london'), sent: 1e6, received: 9e6 }],
    uplinks: [
      { uplink: 'wan1', sent: 1e6, received: 6e6 },
      { uplink: 'lte0', sent: 0, received: 3e6 },
    ],
  });
  agent.clock.advance(2_000);
  await agent.measurements.read();
  const usage = 'usage --since 2020-01-01 --until 2099-01-01';
  t.match(await good(usage), /On the wire: +10\.0 MB.*\nOn lte0: +3\.00 MB.*\nOn wan1: +7\.00 MB/);
  t.match(
    await good(`${usage} --by uplink`),
    /UPLINK +WIRE SENT +WIRE RECEIVED\nwan1 +1\.00 MB +6\.00 MB\nlte0 +0 B +3\.00 MB\n\n/,
  );
  t.match(
    (await run(`${usage} --by uplink --with london`)).stderr,
    'cannot be uplink for one service or peer',
  );
});

/** The command of arctic-events.service and the recipe for rsyslog, while each part goes down in turn. */
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { ROOT } from '../../../ops/lab/lab.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { recipe, unpackDaemon } from './programs.ts';

const debian = unpackDaemon(['rsyslog', 'rsyslog-relp'], ['libestr0', 'libfastjson4', 'librelp0']);

t.test('the history arrives whole and in order', async (t) => {
  const { lab, member } = await createCluster();
  t.teardown(() => lab.destroy());
  const at = (name: string) => join(lab.directory, name);
  const { agent } = member(0);
  const call = callerOf(member(0));
  const { id } = JSON.parse(
    await call('POST', '/v1/services', { target_peer_id: member(1).identity.peer_id }),
  );
  let priority = 0;
  const change = async (length: number): Promise<number> => {
    const routes = Array.from({ length }, () => ({ priority: priority++, dest_cidr: '192.0.2.0/24' }));
    await eventually('a change', () => call('POST', `/v1/services/${id}/routes`, { routes }), 60_000);
    return JSON.parse(await call('GET', '/v1/cluster/status')).log_head;
  };
  const reaches = (file: string, position: number) =>
    eventually(
      `event ${position} in ${file}`,
      async () => new RegExp(`"position":${position}\\b.*\\n`).test(readFileSync(at(file), 'utf8')),
      180_000,
    );

  const triplet = (await lab.exec('entry', ['g++', '-print-multiarch'])).stdout.trim();
  const rsyslog = (name: string, config: string) => {
    writeFileSync(at(`${name}.conf`), `global(workDirectory="${lab.directory}")\n${config}`);
    return lab.spawn('entry', [
      `${debian}/usr/sbin/rsyslogd`,
      '-n',
      '-iNONE',
      `-M${debian}/usr/lib/${triplet}/rsyslog`,
      `-f${at(`${name}.conf`)}`,
    ]);
  };
  const startReceiver = () =>
    rsyslog('receiver', recipe('/etc/rsyslog.d/arctic-receiver.conf', { '/var/log': lab.directory }));
  const startSender = () =>
    rsyslog(
      'sender',
      recipe('/etc/rsyslog.d/arctic.conf', { '/var/log': lab.directory, 'logs.example.org': '127.0.0.1' }),
    );
  const unit = readFileSync(join(ROOT, 'ops/systemd/arctic-events.service'), 'utf8').replaceAll(
    /\/var\/(log|lib\/arctic-events)/g,
    lab.directory,
  );
  const [, args = '', output = ''] =
    /^ExecStart=\S+ (.*)$[\s\S]*^StandardOutput=append:(.*)$/m.exec(unit) ?? [];
  const startTail = () =>
    lab.spawn('entry', ['sh', '-c', 'exec "$@" >> "$0"', output, ...arcticCommand(), ...args.split(' ')]);

  await lab.cli('entry', [
    'credentials',
    'create',
    '--name',
    'events-entry',
    '--update-config',
    '--config',
    at('config.yaml'),
    '--recovery-token-file',
    join(agent.configDir, 'recovery.token'),
  ]);
  const receiver = startReceiver();
  const sender = startSender();
  let tail = startTail();
  await reaches('arctic.jsonl', await change(10));

  await receiver.stop();
  await reaches('arctic-events.jsonl', (await change(600)) - 590);
  tail.kill();
  await tail.ended;
  await change(10);
  tail = startTail();
  await reaches('arctic-events.jsonl', await change(10));
  await agent.stop();
  await lab.startAgent('entry');
  await reaches('arctic-events.jsonl', await change(10));
  startReceiver();
  await reaches('arctic.jsonl', await change(10));
  await sender.stop();
  await change(10);
  startSender();
  await reaches('arctic.jsonl', await change(10));

  await tail.stop();
  renameSync(output, `${output}.1`);
  startTail();
  const head = await change(10);
  await reaches('arctic.jsonl', head);

  const received = readFileSync(at('arctic.jsonl'), 'utf8');
  const positions = received
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line).position);
  t.same(
    [...new Set(positions)].slice(0, head),
    Array.from({ length: head }, (_, index) => index + 1),
  );
  t.comment(`${head} events, ${positions.length - new Set(positions).size} repeated`);
  t.notOk(received.includes(JSON.parse(await call('GET', '/v1/license')).signature), 'without the license');
});

/** Narrowed routes beside each release, which must never take one for a plain route. */
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { RELEASES_BEFORE_1_6, releaseCommand, releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { serve } from '../scenes/watched-line.ts';

const [CLIENT, EXIT] = ['10.91.1.2', '10.91.3.1'];

for (const release of releasesToTest(RELEASES_BEFORE_1_6))
  t.test(`a third member runs ${release}`, { timeout: 900_000 }, async (t) => {
    const [released, current] = [await releaseCommand(release), arcticCommand()];
    const { lab, member, members } = await createCluster({
      agents: ['entry', 'exit', 'spare'],
      programOf: async ({ name }) => (name === 'spare' ? released : current),
    });
    t.teardown(() => lab.destroy());
    const [call, atExit, atSpare] = [callerOf(member(0)), callerOf(member(1)), callerOf(member(2))];
    const env = { ...operatorEnvironment(lab.host('entry')), ARCTIC_TOKEN: member(0).token };
    const run = (line: string, program: readonly string[] = current) =>
      lab.exec('entry', [...program, ...line.split(' ')], { env, check: false, timeout: 120_000 });
    const agree = () =>
      eventually(
        'all have the same events and one digest',
        async () => {
          const answers = await Promise.all(
            members.map(async (one) => JSON.parse(await callerOf(one)('GET', '/v1/cluster/status'))),
          );
          const isSettled = answers.every(({ peers }) =>
            peers.every(({ lag }: { lag: number }) => lag === 0),
          );
          return isSettled && new Set(answers.map((one) => one.projection_digest)).size === 1;
        },
        60_000,
      );
    await agree();

    await run('services create --name old --target-peer spare');
    t.match(
      (await run('routes add --service old --priority 1 --dest-cidr 10.9.0.0/16 --ports 22')).stderr,
      /peer spare runs/,
    );
    const { id } = JSON.parse(
      await call('POST', '/v1/services', { name: 'web', target_peer_id: member(1).identity.peer_id }),
    );
    const routes = `/v1/services/${id}/routes`;
    const listed = async (ask: typeof call): Promise<readonly number[]> =>
      JSON.parse(await ask('GET', routes)).routes.map((route: { id: number }) => route.id);
    await run('routes add --service web --priority 1 --dest-cidr 10.91.3.0/24,10.8.0.0/16');
    await agree();
    await run('routes update 1 --service web --protocol udp --ports 7000-7010');
    t.match(await run('routes update 3 --service web --priority 5 --reset-flows', released), { code: 0 });
    await run('routes update 3 --service web --ports 7000');
    t.ok(await agree(), 'the release computes the same digest');
    t.strictSame([await listed(call), await listed(atSpare)], [[2, 3], [2]]);
    t.match(
      (await run('services update web --target-peer spare')).stderr.replace(/\s+/g, ' '),
      /\(web\/3\): peer spare runs/,
    );

    await t.rejects(
      atSpare('POST', routes, { routes: [{ priority: 1, dest_cidr: '10.6.0.0/16', ports: '22' }] }),
      /ports/,
      'the release does not drop the field',
    );
    await run('routes add --service web --priority 1 --dest-cidr 10.6.0.0/16 --ports 22');
    await run('routes delete 4 --service web --yes');
    const rollback = await run('compose rollback --yes', released);
    t.match(
      (rollback.stdout + rollback.stderr).replace(/\s+/g, ' '),
      'it has a protocol, ports or exceptions',
      'its rollback would add a plain route',
    );
    await agree();

    await atSpare('POST', routes, { routes: [{ priority: 1, dest_cidr: '10.7.0.0/16' }] });
    t.ok(await agree(), 'also after it has given the number of a narrowed route to its own');
    t.strictSame(
      [await listed(call), await listed(atSpare)],
      [
        [2, 2 ** 32 + 3, 3],
        [2, 3],
      ],
    );
    const { gives } = await serve(lab);
    t.ok(await gives(EXIT, 'udp'), 'the narrowed route carries');
    t.ok(await gives(CLIENT, 'tcp'), 'and only its protocol');

    // The report comes first: its export must not be older.
    const formats = [...(release === '1.5.0' ? ['report'] : []), 'jsonl', 'csv'];
    const fileOf = (format: string) => join(lab.directory, `audit.${format}`);
    for (const format of formats)
      t.match(await run(`audit export --format ${format} --file ${fileOf(format)}`), { code: 0 });
    for (const format of formats) {
      for (const program of [current, released]) {
        const { code, stdout, stderr } = await run(
          `audit verify ${fileOf(format)}${format === 'report' ? ` --against ${fileOf('jsonl')}` : ''}`,
          program,
        );
        t.equal(code, 0, `${format} verifies`, { stdout, stderr });
      }
    }

    await lab.agents.findLast(({ host }) => host.name === 'entry')?.stop();
    await lab.startAgent('entry', { program: released });
    t.ok(await agree(), 'an entry that was downgraded by force');
    t.strictSame(await listed(call), [2, 3]);
    for (const protocol of ['tcp', 'udp'] as const)
      t.ok(await gives(CLIENT, protocol), `captures no ${protocol}`);
    await eventually('the exit names it', async () =>
      /peer-ignores-routes.*web\/4294967299/.test(await atExit('GET', '/v1/cluster/status')),
    );

    await lab.agents.findLast(({ host }) => host.name === 'entry')?.stop();
    await lab.startAgent('entry', { program: current });
    t.ok(await gives(EXIT, 'udp'), 'an upgrade brings the route back');
    await atSpare('DELETE', `/v1/services/${id}`);
    t.ok(await gives(CLIENT, 'udp'), 'the release deletes it with its service');
    t.ok(await agree());
  });

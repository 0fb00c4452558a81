/** Questions about late changes and contested route numbers, between the CLI and the agent of different versions. */
import t from 'tap';
import { RELEASES_BEFORE_1_6, releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, type Member } from '../scenes/cluster.ts';
import { createMixedCluster } from './mixed-cluster.ts';

t.setTimeout(900_000);

for (const release of releasesToTest(RELEASES_BEFORE_1_6))
  t.test(`${release}: late changes and contested numbers beside the release`, async (t) => {
    const { lab, released, current, programs, agree, restart } = await createMixedCluster(t, release, 'exit');
    const arctic = async (program: readonly string[], { agent, token }: Member, ...words: string[]) => {
      const argv = [...program, ...words, '--url', 'http://127.0.0.1:8080', '--token', token];
      const { code, stdout, stderr } = await lab.exec(agent.host.name, argv, {
        check: false,
        timeout: 90_000,
      });
      return `${stdout}${stderr}exit ${code}`;
    };
    const service = { name: 'web', target_peer_id: released.identity.peer_id };
    const { id } = JSON.parse(await callerOf(current)('POST', '/v1/services', service));
    await agree();
    const before = String(JSON.parse(await callerOf(current)('GET', '/v1/cluster/status')).log_head);
    // Each host adds a route while the other is down.
    for (const [n, author, absent] of [
      [1, current, released],
      [2, released, current],
    ] as const) {
      await lab.agents.findLast(({ host }) => host === absent.agent.host)?.stop();
      if (author === released) await restart(released, 'released');
      await callerOf(author)('POST', `/v1/services/${id}/routes`, {
        routes: [{ priority: 1, dest_cidr: `10.${n}.0.0/16` }],
      });
    }
    await restart(current, 'current');
    await agree();

    const askRelease = (...words: string[]) => arctic(programs.current, released, ...words);
    t.match(
      await askRelease('events', 'list', '--entity', id),
      /service web created.*without those of its routes.*exit 0$/s,
    );
    for (const words of [
      ['replay', '--until', '1s'],
      ['events', 'list', '--since', '1h'],
      ['compose', 'rollback', '--to', '1s'],
    ])
      t.match(
        await askRelease(...words, '--effective'),
        /--effective needs an agent of version 1\.6.*exit 2$/s,
      );
    t.match(await askRelease('compose', 'rollback', '--to', '1ms', '--dry-run'), /No changes.*exit 0$/s);
    if (release !== '1.4.0')
      for (const words of [
        ['which', '10.1.0.1'],
        ['history', '10.1.0.0/16'],
      ])
        t.match(
          await askRelease(...words, '--at', '1ms'),
          /route 1 of web.*agents older than 1\.6 do not know when.*exit 0$/s,
        );

    const withRelease = (...words: string[]) => arctic(programs.released, current, ...words);
    t.match(
      await withRelease('routes', 'delete', '1', '--service', 'web', '--yes'),
      /is ambiguous.*exit 1$/s,
    );
    t.match(
      await withRelease('compose', 'rollback', '--to', before, '--yes'),
      /delete route 1 of service web.*exit 0$/s,
    );
  });

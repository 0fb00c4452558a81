/** The control plane of a hub and two sites behind carrier-grade NAT. */

import { join } from 'node:path';
import t from 'tap';
import { conditionsOf } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { answerer, answers, forward, losses, peerFindings, reaches, seen } from './held-scene.ts';
import { createSites, within } from './site.ts';

t.test('a star of sites that only dial out', { timeout: 300_000 }, async (t) => {
  const sites = await createSites(
    t,
    { hub: 'public', east: 'cgnat', west: 'cgnat' },
    { env: { HEARTBEAT_SECONDS: '1' } },
  );
  const { lab, idOf, arctic, call } = sites;

  await t.test('every member finds its way to every other', async (t) => {
    t.match(await seen(sites, 'west', 'hub'), { reason: null, reached_by: 'direct' }, 'the join ends well');
    await reaches(sites, 'hub', 'east', 'held');
    await reaches(sites, 'east', 'west', 'member');
    await reaches(sites, 'west', 'east', 'member');
    t.same((await seen(sites, 'east', 'west')).reached_through, [idOf('hub')]);
    for (const by of sites.names)
      for (const peer of sites.names)
        t.equal(await answerer(sites, by, peer), idOf(peer), `${by} asks ${peer}`);
  });

  await t.test('many requests at once, and large bodies', async (t) => {
    const burst = await Promise.all(Array.from({ length: 20 }, () => answerer(sites, 'east', 'west')));
    t.same(new Set(burst), new Set([idOf('west')]));
    const service = { name: 'out', target_peer_id: idOf('hub') };
    const { id } = (await forward(sites, 'east', 'west', 'POST', '/v1/services', service)).json<{
      id: string;
    }>();
    const routes = Array.from({ length: 1_000 }, (_, at) => ({
      priority: 1,
      dest_cidr: `172.16.${at >> 2}.${(at & 3) << 6}/26`,
    }));
    const added = await forward(sites, 'east', 'west', 'POST', `/v1/services/${id}/routes`, { routes });
    t.equal(added.status, 201, added.text.slice(0, 200));
    t.match(await call('west', 'GET', `/v1/services/${id}`), {
      source_peer_id: idOf('west'),
      route_count: 1_000,
    });
    t.match((await forward(sites, 'hub', 'west', 'GET', `/v1/services/${id}`)).json(), {
      routes: { length: 1_000 },
    });
    await call('west', 'DELETE', `/v1/services/${id}`);
  });

  await t.test('the operator sees a healthy cluster', async (t) => {
    await applied(sites.members);
    for (const member of sites.members)
      await within(
        'a heartbeat confirms it',
        async () => (await conditionsOf(member, 'peer-lagging')).length === 0,
      );
    t.same(await peerFindings(sites, 'hub'), []);
    t.same(await peerFindings(sites, 'east'), ['info peer-indirect']);
    t.match(await arctic('east', 'drift', '--all', '--json'), { code: 0, stdout: /"complete": true/ });
    await sites.addService('west', 'hub');
    const file = join(lab.host('east').directory, 'cluster.yaml');
    await applied(sites.members);
    await arctic('east', 'compose', 'export', '--file', file);
    await lab.exec('east', ['sed', '-i', 's/priority: 100/priority: 7/', file]);
    const { code, stderr } = await arctic('east', 'compose', 'apply', file, '--yes');
    t.equal(code, 0, stderr);
    t.match((await call('west', 'GET', '/v1/services')).services[0].routes, [{ priority: 7 }]);
  });

  await t.test(
    'the ways return after the NAT has lost its state, and after a restart of the hub',
    async (t) => {
      await sites.nat.flush('west');
      await answers(sites, 'east', 'west');
      // On a busy machine a heartbeat of a second may have been late before.
      const recorded = () =>
        Promise.all([
          losses(sites, 'hub', 'west'),
          losses(sites, 'east', 'hub'),
          losses(sites, 'east', 'west'),
        ]);
      const before = await recorded();
      const hub = sites.memberOf('hub');
      const agent = await lab.restartAgent('hub', () =>
        within(
          'east misses west',
          async () => (await seen(sites, 'east', 'west')).state === 'unreachable',
        ).then(async () => {
          const { conditions } = await call('east', 'GET', '/v1/cluster/status');
          const lost = conditions.filter(({ code }: { code: string }) => code === 'peer-unreachable');
          t.match(lost, [
            { subject: 'hub', severity: 'critical' },
            { subject: 'west', severity: 'info' },
          ]);
        }),
      );
      Object.assign(hub, { agent });
      await answers(sites, 'east', 'west');
      t.same(
        (await recorded()).map((count, at) => count - before[at]),
        [0, 1, 0],
        'a site records only its hub',
      );
    },
  );

  await t.test('a service between the two sites is critical', async (t) => {
    await sites.addService('east', 'west');
    const found = await within('the condition', async () =>
      (await call('east', 'GET', '/v1/cluster/status')).conditions.find(
        ({ code }: { code: string }) => code === 'peer-unreachable',
      ),
    );
    t.match(found, { severity: 'critical', subject: 'west', remedy: /\bhub\b/ });
    t.equal(await answerer(sites, 'east', 'west'), idOf('west'), 'questions still pass');
  });
});

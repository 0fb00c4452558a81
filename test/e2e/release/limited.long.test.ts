/** A limited member and a full one, of which one runs 1.7.0: the site's requests are served, and its answers pass. */
import t from 'tap';
import { OPERATIONS } from '../../../src/api/schemas/operations.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const role of ['entry', 'exit'] as const)
  t.test(`1.7.0 as the ${role === 'entry' ? 'limited' : 'full'} member`, { timeout: 300_000 }, async (t) => {
    const { lab, entry: site, exit: hq, agree, restart } = await createMixedCluster(t, '1.7.0', role);
    const [atSite, atHq] = [callerOf(site), callerOf(hq)];
    const { peer_id } = site.identity;
    await atHq('PUT', '/v1/cluster/admission', { invitation_required: true });
    await atHq('POST', '/v1/invitations', {});
    await atHq('PUT', `/v1/peers/${peer_id}`, { role: 'limited', reach: ['0.0.0.0/0', '::/0'] });
    await agree();
    const { id } = JSON.parse(
      await atSite('POST', '/v1/services', { name: 'web', target_peer_id: hq.identity.peer_id }),
    );
    await atSite('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
    await (await serve(lab)).gives('10.91.3.1', 'tcp');

    const queries: Readonly<Record<string, string>> = {
      '/v1/which': 'address=10.91.3.2',
      '/v1/history': 'of=web',
      '/v1/names': 'name=web',
      '/v1/problems': 'at=now',
      '/v1/timeline/difference': 'from=1',
      '/v1/traffic/samples': `id=${id}`,
      '/v1/measurements': `service=${id}&since=1h&until=now`,
    };
    const paths = Object.keys(OPERATIONS)
      .flatMap((name) => /^GET (\/[^*]+)$/.exec(name)?.[1] ?? [])
      .map((path) =>
        path
          .replace('peers/:id', `peers/${peer_id}`)
          .replace('services/:id', `services/${id}`)
          .replace(':route_id', '1'),
      )
      .filter((path) => !path.includes(':') && path !== '/console')
      // An agent forwards only the operations that it knows.
      .filter(
        (path) =>
          role === 'entry' ||
          ![
            '/v1/cluster/rewind',
            '/v1/hubs',
            '/v1/copies',
            '/v1/history/outline',
            '/v1/history/record',
            '/v1/sites',
            '/v1/usage/routes',
            '/v1/access-rules',
            '/v1/usage/access-rules',
            '/v1/metrics/targets',
            `/v1/services/${id}/way-back`,
          ].includes(path),
      )
      .filter((path) => !path.endsWith(`${peer_id}/metrics`));
    async function expectSameStatuses(when: string): Promise<void> {
      const differing: string[] = [];
      for (const path of paths) {
        const url = `${path}?${queries[path] ?? ''}`;
        const direct = await site.agent.request('GET', url, { token: site.token });
        const forwarded = await hq.agent.request('GET', url, {
          token: hq.token,
          headers: { 'x-arctic-peer': peer_id },
        });
        if (forwarded.status !== direct.status) differing.push(`${url}: ${forwarded.text}`);
      }
      t.same(differing, [], `every answer passes ${when}`);
    }
    await expectSameStatuses('in the mixed cluster');
    if (role === 'entry')
      t.match(
        await atHq('GET', `/v1/peers/${peer_id}/metrics`),
        /^arctic_tproxy_connections_total\{.*name="web"/m,
      );

    // The full member requires the signed body only while the site runs a version that sends it.
    for (const [at, program] of (['current', 'released'] as const).entries()) {
      await restart(site, program);
      await agree();
      await eventually(`the ${program} site changes its service`, async () =>
        atSite('PUT', `/v1/services/${id}`, { bandwidth_limit_mbps: 10 + at }),
      );
      await expectSameStatuses(`from the ${program} site`);
    }
  });

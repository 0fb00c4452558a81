/** 500 services with 50,000 routes, a guard and a fallback exit. The traffic takes the last service. */
import t from 'tap';
import { routesFrom } from '../../../ops/bench/growth/data.ts';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { createCluster, eventually } from '../scenes/cluster.ts';
import { serve } from '../scenes/watched-line.ts';

const [FIRST, SECOND] = ['10.91.3.1', '10.91.22.1'];
const PATIENCE = 300_000;

t.test(
  'the last of 500 services carries traffic through changes and outages',
  { timeout: 900_000 },
  async (t) => {
    const { lab, member, members } = await createCluster({
      agents: ['entry', 'exit', 'spare'],
      license: { maxServices: 500 },
      env: { FIREWALL_OWNER: '0' },
    });
    t.teardown(() => lab.destroy());
    const call = async (method: string, path: string, body?: unknown, { agent, token } = member(0)) => {
      const { status, text } = await agent.request(method, path, { token, body, timeout: PATIENCE });
      if (status >= 300) throw new Error(`${method} ${path}: ${status} ${text}`);
      return JSON.parse(text || '{}');
    };
    const { gives } = await serve(lab);
    const leavesBy = async (address: string, when: string) => {
      for (const protocol of ['tcp', 'udp'] as const)
        t.ok(await gives(address, protocol), `${when}: ${protocol}`);
    };

    let last = '';
    for (let first = 0; first < 500; first += 50) {
      const changes = Array.from({ length: 50 }, (_, n) => ({
        kind: 'create_service',
        name: `s${first + n}`,
        target_peer_id: member(1).identity.peer_id,
        fallback_peer_ids: [member(2).identity.peer_id],
        on_failure: n === 0 ? 'direct' : 'reject',
        routes: routesFrom((first + n) * 100, 100),
      }));
      last = `/v1/services/${(await call('POST', '/v1/changes', { changes })).services.at(-1).id}`;
    }
    for (const one of members)
      await eventually('the services arrive', () => call('GET', last, undefined, one), PATIENCE);
    await call('POST', `${last}/routes`, { routes: [{ priority: 1, dest_cidr: SERVER_NETWORK.ipv4 }] });
    await leavesBy(FIRST, 'at first');

    let isReading = true;
    const drift = call('GET', '/v1/drift').finally(() => {
      isReading = false;
    });
    for (let n = 0; isReading; n += 1)
      await call('POST', `${last}/routes`, { routes: routesFrom(100_000 + n, 1) });
    await drift;
    await leavesBy(FIRST, 'after a stream of changes');

    await lab.exec('entry', ['nft', 'flush ruleset']);
    await leavesBy(FIRST, 'after a flush');
    member(1).agent.kill();
    await leavesBy(SECOND, 'without the exit');
    await lab.startAgent('exit');
    await leavesBy(FIRST, 'with the exit back');

    const { events } = await call('GET', '/v1/events?type=reconcile.failed');
    t.strictSame(events, []);
  },
);

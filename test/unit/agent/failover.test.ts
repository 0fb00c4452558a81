import t from 'tap';
import type { PeerId, ServiceId } from '../../../events/brand.ts';
import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import { createFailover } from '../../../src/desired-state/bypass.ts';
import { hlcAt, id } from '../projections/history.ts';

const web = id('svc', 1) as ServiceId;
const mail = id('svc', 2) as ServiceId;
const paris = id('peer', 1) as PeerId;

function createWorld() {
  const found = new Map<string, string | null>();
  let look = () => {};
  let follow = (_: readonly AnyEvent[]) => {};
  const tunnel = { peerId: paris, heardAgoMs: 0 };
  const desired = {
    firewall: {
      services: [
        { service_id: web, on_failure: 'direct' },
        { service_id: mail, on_failure: 'direct' },
      ],
      classes: [],
      transparent_exit: false,
    },
    iptun: { peers: [{ peer_id: paris, mark: 1, services: [{ service_id: web }, { service_id: mail }] }] },
  };
  const failover = createFailover({
    clock: {
      after: (_, run) => {
        look = run;
        return () => {};
      },
    },
    log: {
      subscribe: (listener) => {
        follow = listener;
        return () => {};
      },
    },
    outages: { review: () => found },
    tunnels: { stats: () => ({ peers: [tunnel] }) as never },
    desire: { desired: (name: keyof typeof desired) => desired[name], digest: () => '' } as never,
    record: (events: readonly AnyNewEvent[]) =>
      follow(events.map((event) => ({ ...event, hlc: hlcAt(1_800_000_000_000) }) as AnyEvent)),
    logger: { error: () => {} },
  });
  failover.start();
  return { found, tunnel, failover, look: () => look() };
}

t.test('a service rests while its target is out of reach', async (t) => {
  const { found, failover, look } = createWorld();
  found.set(web, 'TCP port 61000 of 192.0.2.2 cannot be reached');
  look();
  t.match(failover.unreachable(web), { reason: /61000/ });
  t.match(failover.desired('firewall'), { services: [{ rests: true }] });
  found.set(web, null);
  look();
  t.equal(failover.unreachable(web), undefined);
  t.notMatch(failover.desired('firewall'), { services: [{ rests: true }] });
});

t.test('one that does not enter here any more is not out of reach', async (t) => {
  const { found, failover, look } = createWorld();
  found.set(web, 'gone');
  look();
  t.ok(failover.unreachable(web));
  found.clear();
  look();
  t.equal(failover.unreachable(web), undefined, 'its target was removed, or another host is its source');
});

t.test('a tunnel rests when it is silent and all services that enter it do', async (t) => {
  const { found, tunnel, failover, look } = createWorld();
  const rests = (): boolean => failover.desired('iptun').peers[0]?.rests === true;
  const whole = failover.desired('iptun');
  found.set(web, 'gone').set(mail, 'gone');
  look();
  t.notOk(rests(), 'what it carries is carried');
  tunnel.heardAgoMs = 30_000;
  found.set(mail, null);
  look();
  t.notOk(rests(), 'one of them goes over KCP, say');
  found.set(mail, 'gone');
  look();
  t.ok(rests());
  t.equal(failover.desired('iptun'), failover.desired('iptun'), 'one object while nothing changes');
  tunnel.heardAgoMs = 10;
  look();
  t.equal(failover.desired('iptun'), whole, 'heard again');
});

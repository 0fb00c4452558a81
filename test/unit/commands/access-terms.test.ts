/** Blocks, groups, expiry, log-only rules, the uplink, and moves of the hub. */

import t from 'tap';
import { hostCidr } from '../../../projections/desired/local-networks.ts';
import { fateOf, NO_FACTS } from '../../../projections/flow/fate.ts';
import { termsIn } from '../../../projections/history/terms.ts';
import { createProjections } from '../../../projections/runner.ts';
import { requireEffect } from '../../../src/commands/access/idle.ts';
import { decideAddRule, decideEnforceRule, expiryEvents } from '../../../src/commands/access/rules.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { VirtualTime } from '../../simulation/virtual-clock.ts';
import { createOffices } from './offices.ts';

function createCluster(t) {
  const offices = createOffices(t);
  const { branch, hq, execute, views } = offices;
  const gateways = {
    hq,
    paris: branch('paris', '10.1.0.0/24'),
    rome: branch('rome', '10.2.0.0/24'),
    oslo: branch('oslo', '10.3.0.0/24'),
  };
  offices.change({ kind: 'update_peer', id: gateways.rome, settings: { role: 'full' } });
  const add = (action, from, to, more = {}) =>
    execute((now, at) => {
      const decision = decideAddRule(now, { action, from: from.split('|'), to: to.split('|'), ...more }, at);
      if (!more.replaces) requireEffect(now, decision.result);
      return decision;
    });
  const outcome = (site, source, destination, port = 22) =>
    atOnce(
      fateOf(
        views,
        gateways[site],
        { source: hostCidr(source), destination: hostCidr(destination), protocol: 'tcp', port },
        NO_FACTS,
      ),
    ).outcome;
  const [server] = views.sites().all[0].networks.map((cidr) => cidr.replace(/0\/\d+$/, '9'));
  return { ...offices, add, outcome, server };
}

t.test('a block beats an allow, and a deny that would lose is refused', async (t) => {
  const { add, outcome, server } = createCluster(t);
  add('allow', 'paris', 'hq', { ports: '22' });
  add('deny', 'all', 'all');
  t.throws(
    () => add('deny', '10.1.0.2', 'all'),
    /allowed by access rule 1, and the rest is already denied by access rule 2.*access block/,
  );
  t.throws(() => add('deny', 'rome', 'hq'), /already denied by access rule 2.*--replaces 2/);
  t.doesNotThrow(() => add('deny', '10.1.0.2', 'internet'), 'it holds on the uplink');
  add('block', '10.1.0.2', 'all');
  t.same([outcome('paris', '10.1.0.2', server), outcome('paris', '10.1.0.3', server)], ['denied', 'allowed']);
  add('deny', 'rome', 'hq', { replaces: '2' });
  t.same([outcome('rome', '10.2.0.2', server), outcome('oslo', '10.3.0.2', server)], ['denied', 'allowed']);
});

t.test('a deny is useful beside a rule that ends earlier, or that lacks future networks', async (t) => {
  const { add } = createCluster(t);
  add('deny', 'paris', 'hq', { expires: '1h' });
  t.doesNotThrow(() => add('deny', '10.1.0.2', 'hq'));
  add('allow', '10.2.0.0/24', 'hq');
  t.doesNotThrow(() => add('deny', 'rome', 'hq'));
});

t.test('a group covers the networks of every site, and loses one that leaves', async (t) => {
  const { add, update, outcome, server, views } = createCluster(t);
  t.throws(() => add('deny', 'tills', 'all'), /no site, group or address/);
  update('paris', { add_networks: ['10.1.5.0/24'], as: 'tills' });
  add('deny', 'tills', 'all');
  update('oslo', { add_networks: ['10.3.5.0/24'], as: 'tills' });
  update('rome', { groups: ['tills=10.2.0.64/26'] });
  const clients = [
    ['paris', '10.1.5.2'],
    ['oslo', '10.3.5.2'],
    ['rome', '10.2.0.70'],
    ['rome', '10.2.0.2'],
  ];
  t.same(
    clients.map(([site, client]) => outcome(site, client, server)),
    ['denied', 'denied', 'denied', 'allowed'],
  );
  update('rome', { take_networks: ['10.3.5.0/24'] });
  t.equal(outcome('rome', '10.3.5.2', server), 'allowed');
  t.equal(views.sites().all.find(({ name }) => name === 'oslo').groups, undefined);
  for (const [settings, message] of [
    [{ groups: ['tills=10.9.0.0/24'] }, /in no network of the site/],
    [{ groups: ['tills'] }, /not NAME=CIDR/],
    [{ groups: ['Tills=10.1.0.0/24'] }, /cannot be the name of a group/],
    [{ add_networks: ['10.1.6.0/24'], as: 'rome' }, /already has a meaning/],
    [{ add_networks: ['10.1.6.0/24'], as: 'internet' }, /already has a meaning/],
    [{ as: 'tills' }, /no network was given/],
  ])
    t.throws(() => update('paris', settings), message);
});

t.test('a name is found as people type it', async (t) => {
  const { add, update, views } = createCluster(t);
  update('rome', { name: 'Paris, Texas' });
  update('oslo', { name: 'Z\u00fcrich' });
  add('deny', 'paris|Paris|Texas', 'Zu\u0308rich');
  const [{ from, to }] = views.accessRules();
  t.same([...from, ...to].map(views.sites().nameOf), ['paris', 'Paris, Texas', 'Z\u00fcrich']);
});

t.test('a rule ends on time without an event, and the terms show that time', async (t) => {
  const { add, clock, views, log, given, hq } = createCluster(t);
  add('deny', 'all', 'all');
  add('allow', 'paris', 'hq', { expires: '2h' });
  const end = Date.parse(views.accessRules()[1].expires_at);
  t.equal(Math.round((end - clock.now()) / 1_000), 7_200);
  const time = new VirtualTime();
  const skew = end - 60_000 - time.clock().now();
  const virtual = time.clock(() => skew);
  const [host, woken] = [createProjections({ localPeer: hq }, { log, clock: virtual }), []];
  host.start();
  host.bus.on('changed', (name) => woken.push(name));
  const actions = () => host.desired('firewall').access.rules.map(({ action }) => action);
  time.advance(59_999);
  t.same([actions(), woken], [['allow', 'deny'], []]);
  time.advance(1);
  t.same(actions(), ['deny']);
  t.ok(woken.includes('firewall') && woken.includes('tproxy'));
  host.stop();
  const rebooted = createProjections({ localPeer: hq }, { log, clock: virtual });
  rebooted.start();
  t.equal(rebooted.views.accessRules().length, 1);
  rebooted.stop();
  t.equal(termsIn(log).rules[1].until, end);
  clock.advance(8_000_000);
  given(...expiryEvents(views, clock.now()));
  t.equal(termsIn(log).rules[1].until, end, 'a late event moves no date');
  t.same(expiryEvents(views, clock.now()), []);
});

t.test('a log-only rule refuses nothing until it is enforced', async (t) => {
  const { add, execute, outcome, server, views } = createCluster(t);
  t.throws(() => add('allow', 'paris', 'hq', { log_only: true }), /cannot be log-only/);
  add('deny', 'all', 'all', { log_only: true, reason: 'default' });
  t.equal(outcome('paris', '10.1.0.2', server), 'allowed');
  const enforce = (name) => execute((now, at) => decideEnforceRule(now, name, at));
  enforce('1');
  t.equal(outcome('paris', '10.1.0.2', server), 'denied');
  t.match(views.accessRules(), [{ id: 2, reason: 'default', log_only: undefined }]);
  t.throws(() => enforce('2'), /in force already/);
});

t.test("only a rule that names the internet holds on a site's uplink", async (t) => {
  const { add, outcome } = createCluster(t);
  const out = (port) => outcome('paris', '10.1.0.2', '9.9.9.9', port);
  add('deny', 'all', 'all');
  t.equal(out(22), 'unrouted');
  add('allow', 'paris', 'internet', { ports: '443' });
  add('deny', 'paris', 'internet');
  t.same([out(22), out(443), outcome('rome', '10.2.0.2', '9.9.9.9')], ['denied', 'unrouted', 'unrouted']);
  t.equal(outcome('paris', '9.9.9.9', '10.1.0.2'), 'unrouted');
  add('block', 'internet', 'paris');
  t.equal(outcome('paris', '9.9.9.9', '10.1.0.2'), 'denied');
});

t.test('a move of the hub changes no verdict', async (t) => {
  const { add, change, outcome, server, views } = createCluster(t);
  const hosts = { hq: server, paris: '10.1.0.2', rome: '10.2.0.2', oslo: '10.3.0.2' };
  const verdicts = () =>
    Object.entries(hosts).flatMap(([site, from]) =>
      Object.values(hosts).flatMap((to) =>
        to === from ? [] : [22, 80].map((port) => `${from} ${to} ${port} ${outcome(site, from, to, port)}`),
      ),
    );
  const connect = (settings) => change({ kind: 'connect_sites', settings });
  connect({ standby_hub: 'rome', branches_reach: 'hub' });
  add('deny', 'branches', 'hq', { ports: '22' });
  const before = verdicts();
  t.same(
    [
      outcome('paris', hosts.paris, hosts.rome),
      outcome('paris', hosts.paris, hosts.oslo),
      outcome('rome', hosts.rome, server),
    ],
    ['allowed', 'denied', 'denied'],
  );
  connect({ hub: 'rome' });
  t.same(verdicts(), before);
  connect({ hub: 'hq' });
  t.same(verdicts(), before);
  t.same(
    views.sites().all.flatMap(({ counts_as }) => counts_as ?? []),
    [],
    'moving back leaves no setting',
  );
});

import t from 'tap';
import { Fold } from '../../../projections/fold.ts';
import { accessFacts } from '../../../src/api/access-facts.ts';
import {
  decideAddRule,
  decideDeleteRule,
  requireRule,
  ruleAdded,
  ruleDeleted,
} from '../../../src/commands/access/rules.ts';
import { decideRepeats, restrictionsIn } from '../../../src/commands/repeats.ts';
import { MAX_ACCESS_RULES } from '../../../src/vocabulary/access.ts';
import { ruleText } from '../../../src/vocabulary/text/access-text.ts';
import { createOffices } from './offices.ts';

const [PARIS, ROME] = ['10.1.0.0/24', '10.2.0.0/24'];
const GUESTS = {
  action: 'deny',
  from: ['10.1.9.0/24'],
  to: ['all'],
  protocol: null,
  ports: null,
  reason: null,
};

function createCluster(t) {
  const offices = createOffices(t);
  const { branch, hq, given, execute } = offices;
  const runs = (entity, version) => given({ type: 'peer.updated', entity, data: { version } });
  const [paris, rome] = [branch('paris', PARIS), branch('rome', ROME)];
  for (const peer of [hq, paris, rome]) runs(peer, '1.11.0');
  const add = (action, from, to, more = {}, options = {}) =>
    execute(
      (now, at) => decideAddRule(now, { action, from: from.split(' '), to: to.split(' '), ...more }, at),
      options,
    );
  const remove = (name) => execute((now, at) => decideDeleteRule(now, String(name), at));
  const texts = (views = offices.views) =>
    views.accessRules().map((rule) => `${rule.id} ${ruleText(rule, views.sites().nameOf)}`);
  return { ...offices, paris, rome, runs, add, remove, texts };
}

t.test('a rule is stored in canonical form, and its number is never used again', async (t) => {
  const { add, remove, views, projections } = createCluster(t);
  const [digest, woken] = [projections.digest(), new Set()];
  projections.bus.on('changed', (name) => woken.add(name));
  add('deny', 'paris 10.1.0.7 paris FD00:0::1', 'all', { ports: '81,80', reason: ' two\nlines ' });
  t.match(views.accessRules(), [
    {
      id: 1,
      from: [views.sites().all[1]?.id, '10.1.0.7/32', 'fd00::1/128'],
      ports: '80-81',
      reason: 'two lines',
    },
  ]);
  t.equal(projections.digest(), digest, 'members of 1.11 compare the same digest');
  t.ok(woken.has('firewall') && woken.has('tproxy') && woken.has('iptun'));
  woken.clear();
  remove(1);
  t.ok(woken.has('firewall'));
  add('allow', 'branches', 'internet');
  t.match(views.accessRules(), [{ id: 2, action: 'allow' }]);
  t.throws(() => remove(1), { code: 'NOT_FOUND' });
});

t.test('bad input is refused', async (t) => {
  const { add, update, given, paris } = createCluster(t);
  add('deny', 'paris rome', 'hq');
  const many = Array.from({ length: 65 }, (_, n) => `10.9.${n}.0/24`).join(' ');
  const cases = [
    ['pariss', 'all', {}, /"pariss" is no site, group or address. Did you mean paris\?/],
    ['10.1.0.5/24', 'all', {}, /host bits set; the network is 10.1.0.0\/24/],
    ['10.1.0', 'all', {}, /no site, group or address/],
    ['10.1.0.*', 'all', {}, /has a wildcard; write 10.1.0.0\/24/],
    ['10.1.0.10-10.1.0.11', 'all', {}, /is a range/],
    ['10.1.0.9:443', 'all', {}, /has a port; give only the address 10.1.0.9/],
    ['[fd00::9]:443', 'all', {}, /has a port/],
    ['10.1.0.0/255.255.255.0', 'all', {}, /has a netmask/],
    ['127.0.0.1', 'all', {}, /loopback/],
    ['paris', 'hq', { expires: '2001-01-01' }, /has passed/],
    ['paris', 'hq', { expires: 'soon' }, /cannot be the end of a rule/],
    ['paris', 'hq', { expires: '999999999w' }, /cannot be the end of a rule/],
    ['paris', 'hq', { log_only: true }, /2\.0/],
    ['paris', 'hq', { protocol: 'icmp', ports: '1' }, /ICMP has no ports/],
    ['paris', 'hq', { ports: '0' }, /not a port/],
    [`${PARIS} fd00::/64`, ROME, {}, /never match fd00::\/64, because its other side has only IPv4/],
    ['paris', 'paris', {}, /within site paris/],
    ['rome paris', 'hq', {}, /access rule 1 already says/],
    [many, 'all', {}, /65 items/],
    ['paris', 'hq', { reason: '\u001b[2J' }, /control characters/],
  ];
  for (const [from, to, more, message] of cases) t.throws(() => add('deny', from, to, more), message);
  t.throws(() => add('allow', 'paris', 'all', {}, { as: paris }), { code: 'FORBIDDEN' });
  update('rome', { name: 'internet' });
  t.throws(() => add('deny', 'paris', 'internet'), /ambiguous/);
  given(...Array.from({ length: MAX_ACCESS_RULES - 1 }, (_, n) => ruleAdded(`rule_${n}`, n + 2, GUESTS)));
  t.throws(() => add('deny', 'paris', 'all'), /maximum of 2000/);
});

t.test('rules of a partition merge in any order, and a shared number is ambiguous', async (t) => {
  const { given, remove, views, log } = createCluster(t);
  const other = { ...GUESTS, action: 'allow' };
  given(ruleAdded('rule_A', 1, GUESTS), ruleAdded('rule_B', 1, other), ruleAdded('rule_C', 2, GUESTS));
  given(ruleAdded('rule_D', 3, other), ruleDeleted({ ...other, key: 'rule_D' }));
  given(ruleAdded('rule_E', 4, { ...other, from: ['10.1.0.0/33'] }));
  t.strictSame(
    views.accessRules().map(({ id }) => id),
    [1, 2 ** 32 + 1, 2],
  );
  const backwards = new Fold();
  for (const event of [...log.pages({})].flat().reverse()) backwards.apply(event);
  const restored = Fold.decode(backwards.encode());
  t.strictSame(restored.accessRules(), views.accessRules());
  t.equal(restored.accessNumbers().next, 4);
  t.throws(() => requireRule(views, '1'), { code: 'AMBIGUOUS', message: /rule_A .* or rule_B/ });
  t.equal(requireRule(views, String(2 ** 32 + 1)).key, 'rule_B');
  t.equal(remove(2).length, 2, 'an equal rule would keep it in force');
  t.throws(() => remove(1), { code: 'AMBIGUOUS' });
});

t.test('a deleted site stays denied', async (t) => {
  const { add, change, update, texts, views } = createCluster(t);
  add('deny', 'paris rome', 'hq', { ports: '22', reason: 'SSH' });
  add('allow', 'paris', 'hq');
  add('allow', 'paris rome', '10.0.0.9');
  change({ kind: 'delete_site', id: 'paris' });
  t.strictSame(texts(), ['3 allow paris, rome -> 10.0.0.9', `4 deny ${PARIS}, rome -> hq (TCP and UDP 22)`]);
  update('rome', { networks: Array.from({ length: 64 }, (_, n) => `10.2.${2 * n}.0/24`) });
  change({ kind: 'delete_site', id: 'rome' });
  t.strictSame(
    views.accessRules().map(({ from, reason }) => [from.length, reason]),
    [
      [64, 'SSH'],
      [1, 'SSH'],
    ],
  );
});

t.test('a rewind repeats a deny and the deletion of an allow, and nothing else', async (t) => {
  const { add, remove, run, log, texts } = createCluster(t);
  add('deny', 'paris', 'hq');
  add('allow', 'paris', '10.0.0.9');
  const { head } = log;
  add('allow', 'rome', 'hq');
  add('deny', 'rome', 'all');
  add('deny', 'rome', 'paris');
  for (const number of [1, 2, 5]) remove(number);
  const events = [...log.pages({ stream: 'config' })].flat();
  const kept = new Fold();
  for (const event of events.filter(({ position }) => position <= head)) kept.apply(event);
  const dropped = restrictionsIn(events.filter(({ position }) => position > head));
  const repeats = () =>
    run((_, at) => ({ events: [], result: decideRepeats(kept, [...dropped, ...dropped], at) })).result;
  for (const [at, event] of repeats().entries()) kept.apply({ ...events.at(-1), ...event, seq: 1_000 + at });
  t.strictSame(texts(kept), ['1 deny paris -> hq', '4 deny rome -> all']);
  t.strictSame(repeats(), []);
});

t.test('a deny is cancelled once allow rules match all its traffic', async (t) => {
  const { add, update, views } = createCluster(t);
  const cancelled = () => accessFacts(views).cancelled.map(({ id, by }) => [id, by]);
  add('deny', 'paris', 'hq', { ports: '20-22' });
  add('allow', 'all', '10.0.0.0/25');
  add('allow', PARIS, 'hq', { protocol: 'tcp' });
  t.strictSame(cancelled(), []);
  add('allow', 'branches', '10.0.0.128/25', { protocol: 'udp', ports: '1-1000' });
  t.strictSame(cancelled(), [[1, [2, 3, 4]]]);
  update('hq', { add_networks: ['10.0.1.0/24'] });
  t.strictSame(cancelled(), []);
});

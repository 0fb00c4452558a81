import t from 'tap';
import { MAX_ACCESS_RULES } from '../../../events/access.ts';
import { Fold } from '../../../projections/fold.ts';
import {
  decideAddRule,
  decideDeleteRule,
  requireRule,
  ruleAdded,
  ruleDeleted,
} from '../../../src/commands/access/rules.ts';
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
  return { ...offices, paris, rome, runs, add, remove };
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
  t.equal(projections.digest(), digest, 'older members compare the same digest');
  t.ok(woken.has('firewall') && woken.has('tproxy') && woken.has('iptun'));
  woken.clear();
  remove(1);
  t.ok(woken.has('firewall'));
  add('allow', 'branches', 'internet');
  t.match(views.accessRules(), [{ id: 2, action: 'allow' }]);
  t.throws(() => remove(1), { code: 'NOT_FOUND' });
});

t.test('bad input is refused', async (t) => {
  const { add, update, given, paris, runs } = createCluster(t);
  add('deny', 'paris rome', 'hq');
  const many = Array.from({ length: 65 }, (_, n) => `10.9.${n}.0/24`).join(' ');
  const cases = [
    ['pariss', 'all', {}, /no site "pariss". Did you mean paris\?/],
    ['10.1.0.5/24', 'all', {}, /host bits set; the network is 10.1.0.0\/24/],
    ['10.1.0', 'all', {}, /is not a CIDR/],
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
  runs(paris, '1.10.0');
  t.throws(() => add('deny', 'paris', 'all'), /peer paris runs 1.10.0/);
  given(...Array.from({ length: MAX_ACCESS_RULES - 1 }, (_, n) => ruleAdded(`rule_${n}`, n + 2, GUESTS)));
  t.throws(() => add('deny', 'paris', 'all'), /maximum of 2000/);
});

t.test('rules of a partition merge in any order, and a shared number is ambiguous', async (t) => {
  const { given, remove, views, log } = createCluster(t);
  const other = { ...GUESTS, action: 'allow' };
  given(ruleAdded('rule_A', 1, GUESTS), ruleAdded('rule_B', 1, other), ruleAdded('rule_C', 2, GUESTS));
  given(ruleAdded('rule_D', 3, other), ruleDeleted({ key: 'rule_D' }));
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

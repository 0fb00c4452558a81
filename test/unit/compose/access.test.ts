/** Access rules in cluster.yaml. */
import t from 'tap';
import { ruleText } from '../../../src/vocabulary/text/access-text.ts';
import { matchSnapshot } from '../../snapshot.ts';
import { createTranscript } from '../../transcript.ts';
import { cluster } from './played-cluster.ts';

const HQ = { name: 'hq', hub: true, networks: ['10.0.0.0/24'] };
const PARIS = { name: 'paris', networks: ['10.1.0.0/24'] };
const sites = [HQ, PARIS, { name: 'rome', networks: ['10.2.0.0/24'] }];
const DENY = { action: 'deny', from: ['paris', 'rome'], to: 'hq', reason: 'costs $$5' };
const ALLOW = { action: 'allow', from: 'paris', to: '10.0.0.9', protocol: 'tcp', ports: [80, '443-444'] };

t.test('a file adds, replaces and deletes rules, and each change rolls back', async (t) => {
  const { agent, run, good, write, apply, exported } = await cluster(t);
  const rules = () => agent.views.accessRules().map((rule) => ruleText(rule, agent.views.sites().nameOf));
  const transcript = createTranscript();
  const diff = async (title: string, content: object, flags = '') =>
    transcript.add(title, await run(`compose diff ${write(content)}${flags}`));

  await apply({ sites, access: [DENY, ALLOW] });
  const first = await exported();
  t.strictSame(first.access, [DENY, ALLOW]);
  await apply({ sites });
  t.equal(rules().length, 2, 'an absent key changes nothing');

  await good('access deny --from 10.2.0.7 --to all --reason infected');
  const edited = {
    sites,
    access: [
      { ...DENY, reason: 'default' },
      { ...ALLOW, ports: 80 },
    ],
  };
  await diff('an edited file', edited);
  await apply(edited, '');
  t.strictSame(rules().sort(), [
    'allow paris -> 10.0.0.9 (TCP 80)',
    'deny 10.2.0.7 -> all',
    'deny paris, rome -> hq',
  ]);
  await good('compose rollback --yes');
  await apply({ sites, access: [DENY, ALLOW] });
  t.equal(rules().length, 2, '--prune deletes a deny');

  await apply({ sites: [HQ, { name: 'lyon', gateways: ['paris'], networks: PARIS.networks }] });
  t.strictSame(rules().sort(), ['allow lyon -> 10.0.0.9 (TCP 80,443-444)', 'deny lyon, 10.2.0.0/24 -> hq']);
  await good('compose rollback --yes');
  t.strictSame(
    (await exported()).access.toSorted((a, b) => b.action.localeCompare(a.action)),
    first.access,
  );

  await diff('an unknown site', { access: [{ ...DENY, from: 'oslo' }] });
  await diff('faults', {
    sites,
    access: [DENY, DENY, { ...DENY, to: '10.0.0.1/24' }, { ...ALLOW, protocol: 'icmp' }, { from: 'hq' }],
  });
  matchSnapshot(t, 'compose/access', transcript.take());
});

t.test('a file has groups and limits, and neither deletes nor revives a rule with an end', async (t) => {
  const { agent, run, good, write, apply, exported } = await cluster(t);
  const actions = () => agent.views.accessRules().map(({ action }) => action);
  const named = [HQ, { ...PARIS, groups: ['tills=10.1.0.64/26'] }, sites[2]];
  const access = [
    { action: 'block', from: 'tills', to: 'internet', expires: '2999-01-01T00:00:00.000Z' },
    { action: 'deny', from: 'all', to: 'all', log_only: true },
  ];
  await apply({ sites: named, access: [...access, { ...ALLOW, expires: '2001-01-01T00:00Z' }] });
  t.match(await exported(), { sites: named });
  t.strictSame((await exported()).access, access);
  await good('access allow --from rome --to hq --expires 2h');
  for (const content of [{ sites: named, access }, { access }]) {
    t.equal((await run(`compose diff ${write(content)} --prune`)).code, 0);
    await apply(content);
  }
  t.strictSame(actions(), ['block', 'deny', 'allow']);
  const losing = [ALLOW, { action: 'deny', from: '10.1.0.2', to: '10.0.0.9', protocol: 'tcp', ports: 80 }];
  t.match(await run(`compose apply ${write({ access: losing })} --yes`), { stderr: /would change nothing/ });
  t.match(await run(`compose validate ${write({ access: [{ ...ALLOW, expires: '2h' }] })}`), {
    stderr: /cannot be the end/,
  });
});

t.test("a move of the hub keeps the sites of 'branches', and so does its rollback", async (t) => {
  const { agent, run, good, write, apply } = await cluster(t);
  const counted = () =>
    agent.views
      .sites()
      .all.flatMap(({ name, counts_as }) => (counts_as ? `${name} ${counts_as}` : []))
      .sort();
  const dr = { name: 'dr', gateways: ['twin'], networks: ['10.5.0.0/24'] };
  const access = [{ action: 'deny', from: 'branches', to: 'hq', ports: 22 }];
  await apply({ sites: [...sites, { ...dr, standby_hub: true }], access });
  const moved = {
    sites: [{ ...HQ, hub: false, standby_hub: true }, ...sites.slice(1), { ...dr, hub: true }],
    access,
  };
  t.notMatch((await run(`compose diff ${write(moved)}`)).stdout, /access rule/);
  await apply(moved);
  t.strictSame(counted(), ['dr branch', 'hq head-office']);
  t.equal((await run(`compose diff ${write(moved)}`)).code, 0);
  await good('compose rollback --yes');
  t.strictSame(counted(), []);
});

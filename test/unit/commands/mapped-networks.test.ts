import t from 'tap';
import { accessPolicy } from '../../../projections/access/policy.ts';
import { deriveServices } from '../../../projections/desired/derive.ts';
import { matrixOf } from '../../../projections/history/reach.ts';
import { freePrefix } from '../../../projections/sites/free-prefix.ts';
import { spelledNetworks } from '../../../projections/sites/mappings.ts';
import { siteFactsAt } from '../../../src/api/site-facts.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { createOffices } from './offices.ts';

const [LAN, HQ] = ['192.168.1.0/24', '10.0.0.0/24'];
const SEEN = '10.201.2.0/24';

function shops(t) {
  const host = createOffices(t);
  const [first, second] = [host.branch('shop1', LAN), host.branch('shop2', `${LAN}=${SEEN}`)];
  const site = (name: string) => host.views.sites().all.find((one) => one.name === name);
  return { ...host, first, second, site, networksOf: (name: string) => spelledNetworks(site(name)) };
}

t.test('only its own gateway knows the real network, and has no route to it', async (t) => {
  const host = shops(t);
  t.match(host.site('shop2'), { networks: [SEEN], mapped_networks: [`${LAN}=${SEEN}`] });
  t.match(host.destinations(), { 'first-shop2': SEEN, 'shop1-hq': `${HQ} ${SEEN}` });
  t.equal(host.destinations()['shop2-hq'], HQ);
  t.strictSame(
    [host.hq, host.first, host.second].map((peer) => deriveServices(host.views, peer).firewall.mapping),
    [undefined, undefined, { networks: [{ real: LAN, seen: SEEN }], clients: [] }],
  );
});

t.test('a prefix stays mapped for as long as the site has it', async (t) => {
  const host = shops(t);
  const after = (settings: object, name = 'shop2') => {
    host.update(name, settings);
    return host.networksOf(name).join();
  };
  t.equal(after({ networks: [SEEN, '10.9.0.0/24'] }), `${LAN}=${SEEN},10.9.0.0/24`);
  t.equal(
    after({ add_networks: [' FD00:1::/64 = fdc9:2::/64'], as: 'tills' }),
    `${LAN}=${SEEN},10.9.0.0/24,fd00:1::/64=fdc9:2::/64`,
  );
  t.strictSame(host.site('shop2').groups, ['tills=fdc9:2::/64']);
  t.equal(after({ take_networks: ['fdc9:2::/64'] }, 'shop1'), `${LAN},fd00:1::/64=fdc9:2::/64`);
  t.equal(after({ add_networks: [`192.168.2.0/24=${SEEN}`] }), `192.168.2.0/24=${SEEN},10.9.0.0/24`);
  t.equal(after({ mapped_networks: [] }), `${SEEN},10.9.0.0/24`);
  t.equal(after({ mapped_networks: [`${LAN}=${SEEN}`] }), `${LAN}=${SEEN},10.9.0.0/24`);
  t.equal(after({ remove_networks: [`${LAN}=${SEEN}`] }), '10.9.0.0/24');
  t.equal(after({ add_networks: [SEEN] }), `${SEEN},10.9.0.0/24`);
});

t.test('a mapping that cannot work changes nothing', async (t) => {
  const host = shops(t);
  for (const [settings, message] of [
    [{ networks: [`${LAN}=`] }, /is not REAL=SEEN/],
    [{ networks: [`${LAN}=${SEEN}=${HQ}`] }, /is not REAL=SEEN/],
    [{ networks: [`${LAN}=10.201.0.0/16`] }, /two prefix lengths; map the network to another \/24/],
    [{ networks: [`${LAN}=fd00::/24`] }, /mixes IPv4 and IPv6/],
    [{ networks: [`192.168.1.1/24=${SEEN}`] }, /host bits/],
    [{ networks: [`169.254.1.0/24=${SEEN}`] }, /cannot be mapped/],
    [{ networks: [`${LAN}=169.254.1.0/24`] }, /cannot be a network of a site/],
    [{ networks: [`${LAN}=${HQ}`] }, /belongs to hq/],
    [{ networks: [`${LAN}=${SEEN}`, `192.168.2.0/24=${SEEN}`] }, /Map each network once/],
    [{ add_networks: [`${LAN}=10.201.3.0/24`] }, /Map each network once/],
    [{ add_networks: [`${SEEN}=10.201.3.0/24`] }, /which this site has too/],
    [{ add_networks: ['10.201.2.0/25'] }, /which this site has too/],
    [{ networks: ['192.168.8.0/23=10.201.8.0/23', '192.168.9.0/24'] }, /is a part of 192.168.8.0\/23/],
    [{ mapped_networks: [`${LAN}=10.201.3.0/24`] }, /maps to no network of the site/],
    [{ mapped_networks: [SEEN] }, /maps to no network of the site/],
    [{ local_networks: [LAN] }, /cannot be local/],
  ] as const)
    t.throws(() => host.update('shop2', settings), { message }, JSON.stringify(settings));
  t.strictSame(host.networksOf('shop2'), [`${LAN}=${SEEN}`]);
});

t.test('a second prefix is for the sites with the same subnet, and has the same access rules', async (t) => {
  const host = shops(t);
  host.branch('acme', `${HQ}=10.201.3.0/24`);
  host.update('hq', { add_networks: [`${HQ}=10.201.9.0/24`] });
  t.strictSame(deriveServices(host.views, host.hq).firewall.mapping.networks, [
    { real: HQ, seen: '10.201.9.0/24', viewers: ['10.201.3.0/24'] },
  ]);
  host.change({ kind: 'add_access_rule', settings: { action: 'deny', from: ['acme'], to: ['10.0.0.5'] } });
  t.strictSame(accessPolicy(host.views).rules[0].destinations, ['10.0.0.5/32', '10.201.9.5/32']);
});

const block = (from: string[], to = ['all']) => ({
  kind: 'add_access_rule',
  settings: { action: 'block', from, to },
});

t.test('a rule or a group for a real address is refused, with the address to write', async (t) => {
  const host = shops(t);
  host.change(block(['192.168.1.9']));
  host.change({ kind: 'delete_access_rule', id: '1' });
  host.update('shop1', { networks: [`${LAN}=10.201.1.0/24`] });
  t.throws(
    () => host.change(block(['192.168.1.20'])),
    /Write 10.201.1.20 for shop1, or 10.201.2.20 for shop2\./,
  );
  t.throws(() => host.change(block(['hq'], ['shop1', '192.168.0.0/16'])), /Write 10.201.1.0\/24 for shop1/);
  t.throws(() => host.update('shop2', { groups: ['tills=192.168.1.16/28'] }), /Write tills=10.201.2.16\/28/);
  host.change([
    block(['hq'], ['10.0.0.0/8', '192.168.0.0/16']),
    block(['0.0.0.0/0']),
    block(['192.168.2.1']),
  ]);
  t.equal(host.views.accessRules().length, 3);
});

t.test('a new mapping takes no host out of its group or its rule', async (t) => {
  const host = shops(t);
  host.update('shop1', { groups: ['tills=192.168.1.16/28'] });
  host.change(block(['192.168.1.9']));
  const map = { kind: 'update_site', id: 'shop1', settings: { networks: [`${LAN}=10.201.1.0/24`] } };
  t.throws(() => host.change(map), /rule 1 would no longer match 192.168.1.9.* 10.201.1.9 for shop1/);
  host.change([map, block(['10.201.1.9']), { kind: 'delete_access_rule', id: '1' }]);
  t.strictSame(host.site('shop1').groups, ['tills=10.201.1.16/28']);
});

t.test('nor does another prefix, the end of a mapping, or a narrower network', async (t) => {
  const host = shops(t);
  const groupsWith = (...networks: string[]) => {
    host.update('shop2', { networks });
    return host.site('shop2').groups?.join();
  };
  host.update('shop1', { networks: ['10.1.0.0/24'] });
  host.update('shop2', { groups: ['tills=10.201.2.16/28'] });
  t.equal(groupsWith(`${LAN}=10.201.3.0/24`, `192.168.2.0/24=${SEEN}`), 'tills=10.201.3.16/28');
  t.equal(groupsWith(`${LAN}=${SEEN}`, '192.168.2.0/24=10.201.3.0/24'), 'tills=10.201.2.16/28');
  t.equal(groupsWith(`192.168.7.0/24=${SEEN}`), 'tills=10.201.2.16/28');
  t.equal(groupsWith('192.168.7.0/24'), 'tills=192.168.7.16/28');
  t.equal(groupsWith('192.168.7.16/29'), 'tills=192.168.7.16/29');
  t.notOk(groupsWith(`${LAN}=${SEEN}`));

  host.change([block(['10.201.0.0/16']), block(['hq'], ['10.201.2.9'])]);
  t.throws(() => groupsWith(`${LAN}=10.201.3.0/24`), /rule 2 would no longer match 10.201.2.9.* 10.201.3.9 /);
  t.throws(() => groupsWith(LAN), /rule 1 would no longer match 10.201.0.0\/16.* 192.168.1.0\/24 /);
});

t.test('the hub never advises a site to add its own real network', async (t) => {
  const { views, hq, service, update } = shops(t);
  update('shop1', { networks: ['10.1.0.0/24'] });
  const failing = ['192.168.1.20', '192.168.2.20'].map((address) => ({
    service: service('shop2-hq').id,
    address,
  }));
  const { undeclared } = siteFactsAt(views, { id: hq, networks: [], failing });
  t.strictSame(
    undeclared.map(({ cidr }) => cidr),
    ['192.168.2.0/24'],
  );
});

t.test('the proposed prefix is private and unused', async (t) => {
  for (const [real, used, free] of [
    [LAN, ['0.0.0.0/0'], '10.201.1.0/24'],
    [LAN, ['10.201.1.0/24', '10.201.2.128/25'], '10.201.3.0/24'],
    ['192.168.0.0/22', ['10.201.1.0/24'], '10.201.4.0/22'],
    ['192.168.1.7/32', ['10.128.0.0/9'], '10.0.0.0/32'],
    [LAN, ['10.0.0.0/8'], '172.29.1.0/24'],
    [LAN, ['10.0.0.0/9', '10.128.0.0/9', '172.16.0.0/12'], undefined],
    ['10.0.0.0/8', [], undefined],
    ['fd00:1::/64', ['fdc9::/16'], 'fdca::/64'],
  ] as const)
    t.equal(freePrefix(real, used), free, `${real} beside ${used}`);
});

t.test(
  "the audit's matrix has no traffic between a mapped site and one that has kept the subnet",
  async (t) => {
    const host = shops(t);
    function cell(from: string, to: string) {
      const { groups, cells } = atOnce(matrixOf(host.views));
      const at = (name: string) => groups.findIndex((names) => names.includes(name));
      return cells[at(from)][at(to)];
    }
    for (let number = 3; number < 16; number += 1) host.branch(`shop${number}`, `10.${number}.0.0/24`);
    t.same(
      [cell('shop1', 'shop2'), cell('shop2', 'shop1'), cell('shop1', 'shop3'), cell('shop3', 'shop2')],
      ['none', 'none', 'all', 'all'],
    );
    host.update('shop1', { add_networks: ['10.1.0.0/24'] });
    t.equal(cell('shop1', 'shop2'), 'part');
    host.update('shop1', { add_networks: [`${LAN}=10.201.1.0/24`] });
    t.equal(cell('shop1', 'shop2'), 'all');
  },
);

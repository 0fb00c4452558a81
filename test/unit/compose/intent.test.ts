/** A file says what its writer intends, and nothing that the cluster finds out by itself. */
import { writeFileSync } from 'node:fs';
import t from 'tap';
import { readSpec } from '../../../cli/compose/load.ts';
import { cluster } from './played-cluster.ts';

const HQ = { name: 'hq', hub: true, networks: ['10.0.0.0/24'] };
const SHOP = { name: 'shop1', networks: ['10.1.0.0/24'] };
const SITES = [HQ, { ...SHOP, gateways: ['paris'] }];

t.test('a redial changes no plan, and a new address in the file does', async (t) => {
  const { agent, run, good, write, apply } = await cluster(t);
  const peers = { paris: { role: 'limited', address: '127.0.0.9:1' } };
  await apply({ peers, sites: SITES });
  const exported = await good('compose export');
  const paris = () => agent.views.peers.list().find(({ name }) => name === 'paris');
  for (const address of ['127.0.0.10:1', '127.0.0.11:1'])
    agent.log.append([{ type: 'peer.updated', entity: paris().id, data: { address } }], {
      actor: { kind: 'system', id: null, address: null },
      correlationId: 'test',
    });
  t.equal(await good('compose export'), exported);
  await apply({ peers, sites: [HQ, { ...SITES[1], networks: ['10.1.0.0/23'] }] });
  t.equal(paris().address, '127.0.0.11:1');

  await good('peers update paris --address 127.0.0.12:1');
  t.equal((await run(`compose diff ${write({ peers, sites: SITES })} --json`)).code, 7);
  await apply({ peers, sites: SITES });
  t.equal(paris().address, '127.0.0.9:1', "the file undoes an operator's change");
});

t.test('a site keeps the gateway that the file does not name', async (t) => {
  const { agent, run, good, write, apply } = await cluster(t);
  await apply({ sites: SITES });
  const file = write({});
  const hq = { name: 'hq', address: agent.views.peers.get(agent.identity.peerId).address };
  const shop = () => agent.views.sites().all.find(({ name }) => name !== 'hq');
  const before = shop();
  for (const [peers, site] of [
    [[], SHOP],
    [[], { ...SHOP, gateways: [] }],
    [[{ name: 'paris', api_access: 'internal' }], SITES[1]],
    [[{ name: 'former-box' }], { ...SHOP, gateways: ['former-box'] }],
    [[], { ...SHOP, name: 'renamed' }],
  ]) {
    writeFileSync(file, JSON.stringify({ version: 'v1', peers: [hq, ...peers], sites: [HQ, site] }));
    await good(`compose apply ${file} --prune --yes`);
    t.match(await run(`compose diff ${file} --prune`), { code: 0, stderr: /stay: 'rome', 'twin'/ });
    t.same(shop(), { ...before, name: site.name });
  }
});

t.test('the file says which networks are mapped', async (t) => {
  const { agent, run, good, write, apply } = await cluster(t);
  const mapped = '192.168.1.0/24=10.1.0.0/24';
  const sites = [HQ, { ...SITES[1], networks: [mapped] }];
  const shop = () => agent.views.sites().all.find(({ name }) => name === 'shop1');
  await apply({ sites });
  t.match(shop(), { networks: SHOP.networks, mapped_networks: [mapped] });
  t.match(await good('compose export'), mapped);
  t.equal((await run(`compose diff ${write({ sites })}`)).code, 0);
  await apply({ sites: SITES });
  t.equal(shop().mapped_networks, undefined);
});

t.test('a slip is refused at its place', async (t) => {
  const top =
    'version: v1\npeers: [{ name: hq, address: "192.0.2.1:8080" }, { name: paris, address: "192.0.2.2:8080" }]\n';
  const sites =
    'sites: [{ name: hq, hub: true, networks: [10.0.0.0/24] }, { name: %s, networks: [10.1.0.0/24] }]';
  for (const [text, cause] of [
    [top + sites.replace('%s', 'pariss'), /no peer has its name.*paris/],
    ['version: v1\npeers: [{ name: hq }]', /no peer has an address/],
    ['version: v1\npeers: [{ name: hq, address: }]', /address has no value/],
    [`${top}access: [{ action: deny, from: all, to: all, ports: 10.000 }]`, /10\.000/],
    ['version: v1\npeers: [{ name: hq, address: "192.0.2.1:8080", tunnel_port: 10.000 }]', /a whole number/],
  ])
    t.throws(() => readSpec('cluster.yaml', text, {}), cause);
});

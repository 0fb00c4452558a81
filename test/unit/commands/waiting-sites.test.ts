/** A site that is declared before its gateway exists. */

import t from 'tap';
import { blockOf, formerNetworks } from '../../../projections/sites/blocked.ts';
import { configuredSites } from '../../../src/api/configured-sites.ts';
import { siteFactsAt } from '../../../src/api/site-facts.ts';
import { decideRemovePeer } from '../../../src/commands/peers.ts';
import { decideAdmitHost, decideShareInvitation } from '../../../src/commands/shared-invitations.ts';
import { releaseEvents } from '../../../src/commands/sites/blocked.ts';
import { createOffices } from './offices.ts';

function declared(t) {
  const offices = createOffices(t);
  const paris = offices.branch('paris', '10.1.0.0/24');
  const declare = (name, ...networks) =>
    offices.change({ kind: 'create_site', settings: { name, networks, gateway_ids: [] } });
  declare('shop', '10.17.0.0/24');
  const shop = () => offices.views.sites().all.find(({ name }) => name === 'shop');
  const facts = () => siteFactsAt(offices.views, { id: offices.hq, networks: [], failing: [] });
  const state = () => configuredSites(offices.views)(shop()).state;
  return { ...offices, paris, declare, shop, facts, state };
}

t.test('it waits without an alarm, and no traffic to it takes the default route', async (t) => {
  const { views, hq, paris, facts, state, destinations, run, update } = declared(t);
  t.equal(state(), 'waiting');
  t.notOk(facts().sites.some(({ name }) => name === 'shop'));
  t.same(facts().blocked, []);
  t.notMatch(JSON.stringify(destinations()), /10\.17\./);
  for (const host of [hq, paris]) t.match(blockOf(views, host, '10.17.0.9/32'), { isAwaited: true });
  t.throws(
    () => run((now, at) => ({ events: releaseEvents(now, ['10.17.0.0/24'], at, () => true), result: null })),
    /it is a network of site shop/,
  );
  update('shop', { networks: ['10.18.0.0/24'] });
  t.match(blockOf(views, paris, '10.18.0.9/32'), { isAwaited: true });
  t.match(formerNetworks(views.sites()), [{ cidr: '10.17.0.0/24' }]);
});

t.test('its networks are its own', async (t) => {
  const { declare, branch, update, change } = declared(t);
  t.throws(() => declare('twin', '10.17.0.0/25'), /overlaps 10.17.0.0\/24 of shop/);
  t.throws(() => declare('twin', '10.1.0.0/24'), /belongs to paris/);
  t.throws(() => branch('rome', '10.17.0.0/24'), /already used by shop/);
  t.throws(() => declare('empty'), /at least one network/);
  t.throws(() => update('shop', { networks: [] }), { code: 'INVALID_REQUEST' });
  t.throws(() => update('paris', { gateway_ids: [] }), /needs one or two/);
  t.throws(() => change({ kind: 'connect_sites', settings: { standby_hub: 'shop' } }), /has no gateway/);
});

t.test('it gets no second host while the first one is between its two steps of the join', async (t) => {
  const { run, admit, join, update } = declared(t);
  const hash = (letter: string) => `sha256:${letter.repeat(43)}`;
  const { result: shared_id } = run((now, at) =>
    decideShareInvitation(now, { uses: 5, secretHash: hash('S'), lifetimeMs: 60_000 }, at),
  );
  const waiting = {
    shared_id,

    name: 'debian',
    address: '192.0.2.1',
    macs: [],
    lans: [],
  };
  const admitHost = (letter: string) =>
    run((now, at) => decideAdmitHost(now, { ...waiting, secret_hash: hash(letter) }, { site: 'shop' }, at))
      .result;
  const box = admit('box', admitHost('B'));
  t.throws(() => admitHost('C'), { message: `arctic peers delete ${box}` });
  join(box);
  t.throws(() => admitHost('C'), /already has the gateway box/);
  t.throws(() => update('paris', { gateway_ids: [box] }), /'arctic sites delete shop' and declare it again/);
});

t.test('its gateway connects it, and the loss of that gateway is a fault', async (t) => {
  const { views, admit, invite, join, shop, state, facts, destinations, execute } = declared(t);
  const box = admit('shop', invite({ site: 'shop' }));
  join(box);
  t.equal(state(), 'connected');
  t.same(shop().networks, ['10.17.0.0/24']);
  t.same(views.sites().blocked, []);
  t.match(String(destinations()['paris-hq']), '10.17.0.0/24');
  execute((now, at) => decideRemovePeer(now, box, 0, at));
  t.equal(state(), 'no_gateway');
  t.match(facts().sites.at(-1), { name: 'shop', gateways: 0 });
});

t.test('it needs every member to read its event', async (t) => {
  const { given, paris, declare } = declared(t);
  given({ type: 'peer.updated', entity: paris, data: { version: '1.11.0' } });
  t.throws(() => declare('later', '10.19.0.0/24'), /needs v2.0.0 on every member/);
});

t.test('an invitation makes a new or a waiting site the standby hub', async (t) => {
  for (const terms of [{}, { site: 'shop' }]) {
    const { views, admit, invite, join } = declared(t);
    t.throws(() => invite({ ...terms, standby_hub: true, role: 'limited' }), /must be a full member/);
    t.throws(() => invite({ standby_hub: true, site: 'paris' }), /already has a gateway/);
    const dr = admit('dr', invite({ ...terms, standby_hub: true }));
    join(dr, '10.9.0.0/24');
    t.equal(views.sites().layout.standby_hub_id, views.peers.get(dr).site_id);
    t.throws(() => invite({ standby_hub: true }), /already the standby hub/);
  }
});

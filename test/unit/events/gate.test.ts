import { join } from 'node:path';
import t from 'tap';
import type { EventType } from '../../../events/catalogue.ts';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { createGate, isChecked } from '../../../events/gate/gate.ts';
import { faultOf } from '../../../events/gate/readable.ts';
import { openLogReader } from '../../../events/log/log.ts';
import { claimOf } from '../../../events/roles/claims.ts';
import { consentMessage } from '../../../events/roles/consent.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { base64 } from '../audit/audit-lab.ts';
import { newIdentity } from '../local-peer.ts';
import { History, hlcAt, peer } from '../projections/history.ts';
import { keyOf, openHost, operator, routeAdded, temporaryDirectory } from './given-log.ts';

t.test('readers get only the events that count, also when the limit arrives later', async (t) => {
  const directory = temporaryDirectory(t);
  const path = join(directory, 'hq.db');
  const [hq, site] = [openHost({ path }), openHost({ path: join(directory, 'site.db'), n: 2 })];
  const reader = openLogReader({ path });
  t.teardown(() => [reader, hq, site].map((log) => log.close()));
  const moved: AnyNewEvent = { type: 'peer.updated', entity: site.origin, data: { address: 'a:1' } };
  site.append([...[1, 2, 3, 4, 5].map(routeAdded), moved], operator);
  atOnce(hq.receiving(site.origin, keyOf(2), site.range(site.origin, 1, 10)));
  hq.append([6, 7].map(routeAdded), operator);
  const routes = { types: ['route.added'] };
  t.same([hq.read(routes).length, reader.read(routes).length], [7, 7]);

  hq.append([{ type: 'peer.limited', entity: site.origin, data: { last_seq: 1, reach: [] } }], operator);
  for (const log of [hq, hq, reader])
    t.same(
      [...log.pages({ ...routes, limit: 2 })].map((page) => page.map(({ position }) => position)),
      [[1, 7], [8]],
      'each page but the last is full',
    );
  const entries = [...hq.stored({ origin: site.origin })].flat().map(hq.check);
  t.match(entries[1], { type: 'evidence', signedType: 'route.added', reason: 'refused' });
  t.notOk('data' in Object(entries[1]));
  t.match(
    entries[5],
    { type: 'peer.updated', actor: { kind: 'peer', id: site.origin } },
    'no borrowed actor',
  );
});

const [HQ, SECOND, SHOP, KIOSK] = [peer(1), peer(2), peer(3), peer(4)];

/** The gate of a host in a cluster with a limited shop and a limited kiosk. */
function gateOf(local: PeerId) {
  const [history, gate] = [new History(), createGate(local)];
  function sign(origin: PeerId, type: EventType, entity: string, data = {}, envelope = {}) {
    const event = { ...history.add(origin, type, entity, data), ...envelope };
    gate.learn(event);
    return event;
  }
  const limit = (site: PeerId) => sign(HQ, 'peer.limited', site, { last_seq: 0, reach: [] });
  for (const site of [SHOP, KIOSK]) limit(site);
  function verdictOn(...signed: Parameters<typeof sign>): string {
    const entry = gate.check(sign(...signed));
    return isChecked(entry) ? 'passes' : entry.reason;
  }
  return { gate, sign, limit, verdictOn };
}

t.test('a limited member can revoke, and act as, only a credential whose secret it made', async (t) => {
  for (const [makers, isOwn] of [
    [[SHOP], true],
    [[KIOSK, SHOP], true],
    [[SHOP, KIOSK], true],
    [[KIOSK], false],
    [[HQ, SHOP], false],
    [[SHOP, HQ], false],
  ] as const) {
    const { gate, sign, verdictOn } = gateOf(HQ);
    // The gate remembers its verdicts, so each secret must make it forget them.
    for (const maker of makers) gate.check(sign(maker, 'credential.created', 'cli_1'));
    t.equal(verdictOn(SHOP, 'credential.revoked', 'cli_1'), isOwn ? 'passes' : 'refused', makers.join());
    const actor = { kind: 'client', id: 'cli_1', address: '192.0.2.1' };
    t.strictSame(
      gate.check(sign(SHOP, 'peer.updated', SHOP, {}, { actor })).actor,
      isOwn ? actor : { kind: 'peer', id: SHOP, address: null },
    );
  }
  const { sign, limit, verdictOn } = gateOf(HQ);
  t.equal(verdictOn(SHOP, 'credential.revoked', 'cli_1'), 'passes', 'nobody owns it yet');
  sign(SHOP, 'credential.created', 'cli_1', {}, { version: 99 });
  sign(SECOND, 'credential.created', 'cli_1');
  t.equal(verdictOn(SHOP, 'credential.revoked', 'cli_1'), 'refused');
  limit(SECOND);
  t.equal(
    verdictOn(SECOND, 'credential.revoked', 'cli_1'),
    'passes',
    'it stays with a member that is limited',
  );
  t.equal(verdictOn(SHOP, 'credential.revoked', 'cli_1'), 'refused', 'an unreadable event makes no owner');
  sign(SECOND, 'credential.named', 'cli_3');
  t.equal(verdictOn(SHOP, 'credential.revoked', 'cli_3'), 'passes', 'a name makes no owner');
});

t.test('a credential belongs to the full member that made its newest secret', async (t) => {
  for (const [ofSecond, ofHq, verdict] of [
    [1, 2, 'refused'],
    [2, 1, 'passes'],
  ] as const) {
    const { sign, verdictOn } = gateOf(HQ);
    sign(SECOND, 'credential.created', 'cli_1', {}, { hlc: hlcAt(ofSecond) });
    sign(HQ, 'credential.rotated', 'cli_1', {}, { hlc: hlcAt(ofHq) });
    sign(HQ, 'peer.limited', SECOND, { last_seq: 1, reach: [] });
    t.equal(verdictOn(SECOND, 'credential.revoked', 'cli_1'), verdict);
  }
  const { sign, verdictOn } = gateOf(HQ);
  sign(KIOSK, 'credential.created', SHOP);
  t.equal(
    verdictOn(SHOP, 'peer.updated', SHOP),
    'passes',
    "a credential with a peer's id does not silence it",
  );
});

t.test("a guest's bootstrap is harmless up to its first acceptance, by its own consent", async (t) => {
  const [guest, other] = [newIdentity(), newIdentity()];
  for (const [signer, issuer, verdict] of [
    [guest, HQ, 'joining'],
    [guest, SECOND, 'refused'],
    [other, HQ, 'refused'],
  ] as const) {
    const { gate, sign, limit } = gateOf(HQ);
    const { peerId } = guest;
    const consent = {
      public_key: base64(signer.publicKey),
      signature: base64(signer.sign(consentMessage(issuer))),
    };
    const { id } = sign(HQ, 'peer.limited', peerId, { last_seq: 0, reach: [], consent });
    limit(peerId);
    sign(peerId, 'peer.registered', peerId);
    const installs = [1, 2].map(() => {
      const installed = sign(peerId, 'license.installed', 'lic_1');
      sign(peerId, 'peer.limit_accepted', peerId, { limit: id });
      return installed;
    });
    t.match(installs.map(gate.check), [{ reason: verdict }, { reason: 'refused' }]);
  }
});

t.test('the gate tells which events change verdicts, and lists the claims up to a position', async (t) => {
  const [history, gate] = [new History(), createGate(HQ)];
  history.member(1);
  history.add(HQ, 'peer.removed', KIOSK, { peer_id: KIOSK, last_seq: 0 });
  history.add(HQ, 'peer.limited', SHOP, { last_seq: 0, reach: [] });
  history.add(HQ, 'peer.raised', SHOP, { last_seq: 0, undoes: [] });
  history.add(HQ, 'credential.created', 'cli_1', {} as never);
  t.strictSame(history.events.map(gate.learn), [false, true, true, true, true, true]);
  const kindsAt = (until: number) => gate.claims(until).map(({ kind }) => kind);
  t.strictSame(kindsAt(3), ['removal'], 'seniority matters only beside a limit');
  t.strictSame(kindsAt(4), ['registration', 'removal', 'limit']);
  t.equal(gate.claims(5), gate.claims(), 'one list is judged once');
});

t.test('a limited member names no other peer, and its bootstrap counts only on its host', async (t) => {
  const { gate, sign, verdictOn } = gateOf(SHOP);
  t.match(gate.check(sign(SHOP, 'peer.left', SHOP, { peer_id: HQ })), { data: { peer_id: SHOP } });
  for (const actor of [null, SHOP].map((id) => ({ kind: 'system', id, address: null })))
    t.hasStrict(gate.check(sign(SHOP, 'peer.updated', SHOP, {}, { actor })), { actor });
  t.strictSame(
    [
      verdictOn(SHOP, 'license.installed', 'lic_1'),
      verdictOn(SHOP, 'license.installed', 'lic_1', {}, { version: 99 }),
      verdictOn(KIOSK, 'license.installed', 'lic_1'),
      verdictOn(SHOP, 'service.deleted', 'svc_1'),
      verdictOn(SHOP, 'agent.started', 'agent'),
      verdictOn(SHOP, 'peer.updated', SHOP, {}, { version: 99 }),
      verdictOn(HQ, 'peer.updated', SHOP, {}, { version: 99 }),
    ],
    ['passes', 'refused', 'refused', 'refused', 'passes', 'newer', 'newer'],
  );
});

t.test('no member limits, raises, pins or readmits itself, or accepts a limit for another', async (t) => {
  const history = new History();
  const kindOf = (type: EventType, entity: PeerId, envelope = {}) =>
    claimOf({ ...history.add(HQ, type, entity, { readmits: [] } as object), ...envelope })?.kind;
  for (const [type, ofItself, ofAnother] of [
    ['peer.registered', 'registration', undefined],
    ['peer.limited', undefined, 'limit'],
    ['peer.raised', undefined, 'raise'],
    ['peer.history_pinned', undefined, 'pin'],
    ['peer.admitted', undefined, 'readmission'],
    ['peer.limit_accepted', 'acceptance', undefined],
    ['peer.removed', 'removal', 'removal'],
  ] as const)
    t.strictSame([kindOf(type, HQ), kindOf(type, SHOP)], [ofItself, ofAnother], type);
  t.strictSame(
    [3, 4].map((seq) => kindOf('peer.registered', HQ, { seq })),
    ['registration', undefined],
  );
  t.equal(kindOf('peer.limited', SHOP, { version: 99 }), undefined);
  t.equal(kindOf('peer.admitted', SHOP, { data: {} }), undefined, 'a first admission');
  const fork = history.add(HQ, 'peer.forked', SHOP, { peer_id: SHOP, seq: 5 } as never);
  t.match(claimOf(fork), { kind: 'fork', peer: SHOP, after: 4 });
});

t.test('an event with one invalid address or port is malformed', async (t) => {
  const ends = { source_cidr: null, dest_cidr: '10.0.0.0/8' };
  const badEnds = [{ source_cidr: 'x' }, { dest_cidr: '10.0.0.0/33' }];
  const choice = { protocol: 'tcp', ports: '80', except_cidrs: ['10.1.0.0/16'] };
  const badChoices = [
    { ports: '0' },
    { protocol: 'icmp' },
    { except_cidrs: ['10.1.0.0/16', 'x'] },
    { protocol: null, ports: null, except_cidrs: [] },
  ];
  const [v4, v6] = ['10.0.0.0/24', 'fd00::/64'];
  const networks = { desired_ipv4_cidr: v4, desired_ipv6_cidr: v6 };
  const badNetworks = [
    ...['x', v6].map((desired_ipv4_cidr) => ({ desired_ipv4_cidr })),
    ...['x', v4].map((desired_ipv6_cidr) => ({ desired_ipv6_cidr })),
  ];
  const addresses = (last: string) => ({
    uplink_addresses: { wan0: ['10.0.0.1'], wan1: ['10.0.0.2', last] },
  });
  const history = new History();
  for (const [type, sound, changes] of [
    ['route.added', ends, badEnds],
    ['route.updated', {}, badEnds],
    ['route.narrow_added', { ...ends, ...choice }, [...badEnds, ...badChoices]],
    ['service.chosen_flows_reset', { ...ends, ...choice, ports: null }, badEnds],
    ['route.choice_set', choice, badChoices],
    ['service.created', networks, badNetworks],
    ['service.updated', {}, badNetworks],
    ['peer.uplinks_set', { uplinks: ['wan0'] }, [{ standby_uplinks: ['wan0'] }]],
    ['peer.uplinks_announced', addresses('10.0.0.3'), [addresses('x')]],
  ] as const) {
    const faultWith = (change: object) =>
      faultOf(history.add(HQ, type, 'x', { ...sound, ...change } as never));
    t.strictSame([{}, ...changes].map(faultWith), [undefined, ...changes.map(() => 'malformed')], type);
  }
});

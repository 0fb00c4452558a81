/** The decisions that limit, raise and admit a member. */
import t from 'tap';
import { MOST_UNDONE } from '../../../events/catalogue/role.ts';
import { LIMITED_EVENTS } from '../../../events/roles/standing.ts';
import {
  decideAdmitOnTerms,
  requireTerms,
  type TermsCommand,
} from '../../../src/commands/admission-terms.ts';
import { requirePeer } from '../../../src/commands/peers.ts';
import { type RoleCommand, refuseLastFull, roleEvents } from '../../../src/commands/roles.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { id, peer } from '../projections/history.ts';
import { ALLOWED, AT_HQ, answerTo, HQ, REACH, SECOND, SHOP, type Sites, viewsOfSites } from './sites.ts';

type Setup = (sites: Sites) => unknown;
const LIMITED = { role: 'limited' } as const;

const asIs: Setup = () => {};
const leaving = (member: PeerId) => (sites: Sites) =>
  sites.add(member, 'peer.left', member, { peer_id: member });

function changeRole(setup: Setup, member: PeerId, command: RoleCommand) {
  const views = viewsOfSites(setup);
  return roleEvents(views, requirePeer(views, member), command, AT_HQ);
}

t.test('a limit needs another full member', async (t) => {
  const cases: Record<string, readonly [Setup, PeerId, RegExp]> = {
    'another full member': [asIs, SECOND, ALLOWED],
    'this agent': [asIs, HQ, /an agent cannot give itself that role/],
    'the last full member': [(sites) => sites.limit(SECOND), HQ, /it is the last full member/],
    "a credential of this agent's": [(sites) => sites.credential(HQ, 1, 'a'), SECOND, ALLOWED],
    "a credential of that member's": [
      (sites) => [sites.credential(HQ, 0, 'a'), sites.credential(SECOND, 1, 'b')],
      SECOND,
      /your credential was created on .* and would stop working/,
    ],
  };
  for (const [what, [setup, member, answer]] of Object.entries(cases))
    t.match(
      answerTo(() => changeRole(setup, member, LIMITED)),
      answer,
      what,
    );
});

t.test('a role or reach is written only when it changes, or when the limit is due again', async (t) => {
  const signs = (count: number) => (sites: Sites) => {
    for (let n = 0; n < count; n += 1) sites.runs(SHOP, '1.9.0');
  };
  const refused: Setup = (sites) => sites.service(SHOP, 1, SHOP, HQ);
  const cases: Record<string, readonly [Setup, PeerId, RoleCommand, unknown]> = {
    'a full member stays full': [asIs, SECOND, { role: 'full' }, []],
    'no reach by default': [asIs, SECOND, LIMITED, [[]]],
    'the same limit': [asIs, SHOP, LIMITED, []],
    'the same reach in another order': [asIs, SHOP, { reach: [...REACH, ...REACH].reverse() }, []],
    'another reach': [asIs, SHOP, { reach: ['10.4.0.0/16'] }, [['10.4.0.0/16']]],
    'after a refused event': [refused, SHOP, LIMITED, [REACH]],
    'after a refused event, without the role': [refused, SHOP, {}, []],
    'after half of its share': [signs(LIMITED_EVENTS / 2 + 1), SHOP, LIMITED, [REACH]],
  };
  for (const [what, [setup, member, command, reaches]] of Object.entries(cases))
    t.strictSame(
      changeRole(setup, member, command).map(({ data }) => 'reach' in data && data.reach),
      reaches,
      what,
    );
  t.throws(() => changeRole(asIs, SECOND, { reach: REACH }), {
    message: /'reach' setting .* applies only to a limited member/,
    details: [{ pointer: '/reach' }],
  });
  t.match(changeRole(asIs, SHOP, { role: 'full' }), [{ type: 'peer.raised', data: { last_seq: 3 } }]);
});

t.test('a limited member cannot make its raise too large by accepting invented limits', async (t) => {
  const invents: Setup = (sites) => {
    for (let n = 0; n < MOST_UNDONE; n += 1)
      sites.add(SHOP, 'peer.limit_accepted', SHOP, { limit: id('evt', 9_000 + n) });
  };
  const views = viewsOfSites(invents);
  const [raise] = roleEvents(views, requirePeer(views, SHOP), { role: 'full' }, AT_HQ);
  t.equal(views.roles().terms.get(SHOP)?.limits.length, MOST_UNDONE + 1);
  t.match(raise, { data: { undoes: { length: MOST_UNDONE } } });
});

t.test('the last full member cannot leave limited members behind', async (t) => {
  const alone: Setup = (sites) => leaving(SECOND)(sites);
  const cases: Record<string, readonly [Setup, PeerId, RegExp]> = {
    'the last one': [alone, HQ, new RegExp(`update ${SHOP} --role full`)],
    'one of two': [asIs, HQ, ALLOWED],
    'the limited member': [alone, SHOP, ALLOWED],
    'after the limited member': [(sites) => [alone(sites), leaving(SHOP)(sites)], HQ, ALLOWED],
  };
  for (const [what, [setup, member, answer]] of Object.entries(cases))
    t.match(
      answerTo(() => refuseLastFull(viewsOfSites(setup), member)),
      answer,
      what,
    );
});

t.test('a successor has the terms of the old peer, unless the command states others', async (t) => {
  const views = viewsOfSites();
  const cases: readonly (readonly [TermsCommand, unknown])[] = [
    [{ replaces: SHOP }, REACH],
    [{ replaces: SHOP, reach: [] }, []],
    [{ replaces: SHOP, role: 'full' }, undefined],
    [{ replaces: SECOND }, undefined],
    [LIMITED, []],
    [{}, undefined],
  ];
  for (const [command, reach] of cases) {
    const terms = requireTerms(views, command, AT_HQ);
    t.strictSame([terms.replaces, terms.reach], [command.replaces, reach], JSON.stringify(command));
  }
  t.throws(() => requireTerms(views, { replaces: HQ }, AT_HQ), /an agent cannot replace itself/);
});

const NEWCOMER = {
  peer_id: peer(7),
  public_key: `${'B'.repeat(43)}=`,
  name: null,
  address: '10.0.0.7:8080',
  endpoints: [],
  invited: true,
  version: '1.7.0',
  consent: undefined,
};

t.test('a newcomer is not its own successor', async (t) => {
  const admit = (setup: Setup, terms: object) =>
    answerTo(() => decideAdmitOnTerms(viewsOfSites(setup), NEWCOMER, terms, AT_HQ));
  t.match(admit(asIs, { replaces: NEWCOMER.peer_id }), /cannot replace itself/);
  t.match(admit(asIs, {}), ALLOWED);
});

t.test("a limited newcomer's name passes for no other member or actor", async (t) => {
  const views = viewsOfSites((sites) => {
    leaving(sites.member(4))(sites);
    sites.credential(HQ, 1, 'monitor');
    sites.credential(HQ, 2, 'paris-admin');
    sites.credential(HQ, 3, 'revoked');
    sites.add(HQ, 'credential.revoked', id('cli', 3), {});
    sites.credential(SHOP, 4, 'till');
  });
  const nameOf = (newcomer: object, terms: object = { reach: [] }) => {
    const [admitted] = decideAdmitOnTerms(views, { ...NEWCOMER, ...newcomer }, terms, AT_HQ).events;
    return admitted?.type === 'peer.admitted' && admitted.data.name;
  };
  for (const name of ['host-2', 'host-3', 'host-2-admin', 'monitor', 'paris', 'recovery'])
    t.equal(nameOf({ name }), `${name}-2`);
  for (const name of ['host-4', 'revoked', 'till', null]) t.equal(nameOf({ name }), name);
  t.equal(nameOf({ name: 'peer_1' }), 'site');
  t.equal(nameOf({ name: 'host-2', address: '10.0.0.2:8080' }), 'host-2-2', "at a full member's address");
  t.equal(nameOf({ name: 'host-3', address: '10.0.0.3:8080' }), 'host-3', 'the same host, set up again');
  t.equal(nameOf({ name: 'host-3' }, { reach: [], replaces: SHOP }), 'host-3', 'a successor');
  t.equal(nameOf({ name: 'monitor' }, {}), 'monitor', 'a full member');
});

/** Which addresses a site may show, and who may decide that. */
import t from 'tap';
import { keptSourcesAt } from '../../../projections/desired/kept-sources.ts';
import { decideCreateInvitation } from '../../../src/commands/invitations.ts';
import { requiringOneOwner } from '../../../src/commands/network-owner.ts';
import { decideUpdatePeer } from '../../../src/commands/peers.ts';
import { decideRepeats, restrictionsIn } from '../../../src/commands/repeats.ts';
import { decideHandOver } from '../../../src/commands/replace.ts';
import { decideReverseService } from '../../../src/commands/reverse.ts';
import { decideCreateService } from '../../../src/commands/services.ts';
import { requireOwnFacts, requiringSiteRights } from '../../../src/commands/site-rights.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { id, peer } from '../projections/history.ts';
import { ALLOWED, AT_HQ, answerTo, HQ, SECOND, SHOP, Sites, viewsOfSites } from './sites.ts';

const VOICE = id('svc', 1);
const grant = (sites, member, ...client_networks) =>
  sites.add(HQ, 'peer.client_networks_set', member, { client_networks });
const keep = (sites, n, entry, exit) =>
  sites.add(HQ, 'service.keep_source_set', sites.service(HQ, n, entry, exit), { keep_source: true });
const withVoice = (more = (_) => {}) =>
  viewsOfSites((sites) => {
    grant(sites, SHOP, '10.1.0.0/24');
    keep(sites, 1, SHOP, HQ);
    sites.route(HQ, 1, VOICE, null, '10.2.1.0/24');
    more(sites);
  });
const sourcesAt = (views, exit) => Object.fromEntries(keptSourcesAt(views, exit).sources);

t.test('only a full member passes on the networks of others', async (t) => {
  const views = withVoice((sites) => {
    grant(sites, HQ, '10.0.0.0/8');
    grant(sites, SECOND, '192.168.0.0/24');
    keep(sites, 2, HQ, SHOP);
    keep(sites, 3, SECOND, HQ);
    keep(sites, 4, SHOP, SECOND);
  });
  t.strictSame(sourcesAt(views, SHOP), { [HQ]: ['10.0.0.0/8', '192.168.0.0/24'] });
  t.strictSame(sourcesAt(views, SECOND), { [SHOP]: ['10.1.0.0/24'] });
  t.strictSame(sourcesAt(views, HQ), {
    [SHOP]: ['10.1.0.0/24'],
    [SECOND]: ['192.168.0.0/24', '10.1.0.0/24'],
  });
});

t.test('after concurrent grants the older service keeps the network', async (t) => {
  for (const cidr of ['10.1.0.0/24', '10.1.0.0/16', '10.1.0.9/32']) {
    const views = withVoice((sites) => {
      grant(sites, SECOND, cidr, 'fd00::/64');
      keep(sites, 2, SECOND, HQ);
    });
    t.strictSame(sourcesAt(views, HQ), { [SHOP]: ['10.1.0.0/24'], [SECOND]: ['fd00::/64'] }, cidr);
  }
});

t.test('a decision refuses what the exit would drop', async (t) => {
  // The operator confirms every overlap.
  const checked = (views, { events }) => atOnce(requiringOneOwner(views, events, [HQ, SECOND, SHOP], AT_HQ));
  const create = (views) => () =>
    checked(
      views,
      decideCreateService(views, { source_peer_id: SECOND, target_peer_id: HQ, keep_source: true }, AT_HQ),
    );
  const granted = (sites) => grant(sites, SECOND, '10.5.0.0/24');
  const update =
    (member, ...client_networks) =>
    () => {
      const views = withVoice((sites) => [granted(sites), keep(sites, 2, SECOND, HQ)]);
      checked(views, decideUpdatePeer(views, member, { client_networks }, AT_HQ));
    };
  for (const [expected, decide] of [
    [ALLOWED, create(withVoice(granted))],
    [/needs the client networks of host-2/, create(withVoice())],
    [
      /10.1.0.0\/16 of host-2 overlaps 10.1.0.0\/24 of host-3/,
      create(withVoice((sites) => grant(sites, SECOND, '10.1.0.0/16'))),
    ],
    [/overlaps/, update(SHOP, '10.5.0.0/25')],
    [/overlaps/, update(HQ, '10.1.0.0/24')],
    [/10.1.0.0\/24/, update(SHOP, '10.1.0.1/24')],
    [ALLOWED, update(HQ, '10.0.0.0/8')],
    [ALLOWED, update(SHOP)],
  ])
    t.match(answerTo(decide), expected);
});

t.test('a site makes the reverse of its service, and nothing beyond', async (t) => {
  const reverse = (views, command = {}, change = (event) => event) =>
    answerTo(() => {
      const { events } = atOnce(decideReverseService(views, VOICE, command, AT_HQ));
      atOnce(requiringSiteRights(views, SHOP, events.map(change)));
    });
  const changed = (type, data) => (event) =>
    event.type === type ? { ...event, data: { ...event.data, ...data } } : event;
  t.match(reverse(withVoice()), ALLOWED);
  for (const [expected, answer] of [
    [/to its own client networks/, reverse(withVoice(), { client_cidrs: ['10.1.0.0/16'] })],
    [
      /from networks in its reach/,
      reverse(withVoice((sites) => sites.route(HQ, 2, VOICE, null, '10.9.0.0/16'))),
    ],
    [
      /because service service-2 already leads/,
      reverse(withVoice((sites) => sites.route(HQ, 2, sites.service(HQ, 2, HQ, SECOND), null, '10.0.0.0/8'))),
    ],
    [
      /because service service-2 already leads/,
      reverse(withVoice((sites) => sites.service(HQ, 2, HQ, SHOP))),
    ],
    [
      /whose entry is host-3/,
      reverse(withVoice((sites) => sites.add(HQ, 'service.lock_set', VOICE, { locked: true }))),
    ],
    [
      /whose entry is host-3/,
      reverse(withVoice((sites) => sites.add(HQ, 'service.keep_source_set', VOICE, { keep_source: false }))),
    ],
    [
      /whose entry is host-3/,
      reverse(withVoice(), {}, changed('service.created', { source_peer_id: SECOND })),
    ],
    [
      /whose entry is host-3/,
      reverse(withVoice(), {}, changed('service.created', { requires_interface: true })),
    ],
    [
      /only its own services/,
      reverse(withVoice(), {}, changed('peer.client_networks_set', { client_networks: ['10.9.0.0/16'] })),
    ],
  ])
    t.match(answer, expected);
  const own = [{ type: 'peer.client_networks_set', entity: SHOP, data: { client_networks: ['10.0.0.0/8'] } }];
  t.match(
    answerTo(() => requireOwnFacts(withVoice(), SHOP, own)),
    /limited member/,
  );
  t.match(
    answerTo(() => atOnce(requiringSiteRights(withVoice(), SHOP, own))),
    /only its own services/,
  );
});

t.test(
  'the networks come with an invitation, pass to a successor, and stay narrow after a rewind',
  async (t) => {
    const networksIn = (events) =>
      events.flatMap(({ data, entity }) => (data.client_networks ? [[entity, data.client_networks]] : []));
    const views = withVoice((sites) => sites.runs(sites.member(4), '1.9.0'));
    const command = { role: 'limited', client_networks: ['10.7.0.0/24'], secretHash: '', lifetimeMs: 1 };
    const invitation = decideCreateInvitation(views, command, AT_HQ);
    t.strictSame(networksIn(invitation.events), [[invitation.result, ['10.7.0.0/24']]]);
    const handOver = atOnce(decideHandOver(views, views.peers.get(SHOP), views.peers.get(peer(4)), 0, AT_HQ));
    t.strictSame(networksIn(handOver.events), [[peer(4), ['10.1.0.0/24']]]);
    const dropped = new Sites();
    grant(dropped, SHOP, '10.1.0.0/25', '10.8.0.0/24');
    t.strictSame(networksIn(decideRepeats(views, restrictionsIn(dropped.events.slice(-1)), AT_HQ)), [
      [SHOP, ['10.1.0.0/25']],
    ]);
  },
);

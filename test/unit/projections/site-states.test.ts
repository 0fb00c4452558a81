import t from 'tap';
import { siteStates } from '../../../projections/verdict/site-states.ts';
import { verdictFrom } from '../../../projections/verdict/verdict.ts';
import { lostLans } from '../../../src/desired-state/lost-lans.ts';
import { SITE_CONDITIONS } from '../../../src/health/conditions/sites.ts';

const fault = (cause: string, protocols: string) => ({ cause, protocols, traffic: 'refused', since: null });
const LINKS = {
  up: { faults: [], exits: { tcp: 'hq', tunnel: 'hq' } },
  onStandby: { faults: [], exits: { tcp: 'dr', tunnel: 'dr' } },
  noTunnel: { faults: [fault('tunnel_blocked', 'non_tcp')], exits: { tcp: 'hq', tunnel: null } },
  dropped: {
    faults: [
      { ...fault('dropped', 'all'), traffic: 'failed', counted: { side: 'exit', outcome: 'dropped' } },
    ],
    exits: { tcp: 'hq', tunnel: 'hq' },
  },
  down: { faults: [fault('exit_down', 'all')], exits: null },
};

/** The sites that the standby flags, while gossip still counts every gateway as up. */
function flagged(links: Record<string, keyof typeof LINKS>, incidents = []) {
  const ids = ['hq', ...Object.keys(links)];
  return siteStates({
    layout: { hub_id: 'hq', standby_hub_id: 'dr' },
    sites: ids.map((id) => ({
      ...{ id, name: id, is_hub: id === 'hq', state: 'connected', services: [{ id: `${id}-hq` }] },
      gateways: [{ id, name: id, is_active: true }],
    })),
    peers: ids.map((id) => ({ id, is_local: id === 'dr', state: 'active', last_seen_at: null })),
    services: Object.entries(links).map(([id, link]) => ({
      ...{ id: `${id}-hq`, name: `${id}-hq`, source_peer_id: id, target_peer_id: 'hq' },
      verdict: verdictFrom(LINKS[link]),
    })),
    incidents,
  }).flatMap(({ name, state, text }) => (state === 'connected' ? [] : `${name} ${state}: ${text}`));
}

t.test('the hub is at fault once most sites have lost it', async (t) => {
  t.strictSame(flagged({ dr: 'up', paris: 'onStandby' }), ['paris degraded: no link to hq']);
  t.strictSame(flagged({ dr: 'noTunnel', paris: 'onStandby' }), ['hq degraded: no link to dr and paris']);
  t.strictSame(flagged({ dr: 'up', paris: 'onStandby', rome: 'onStandby' }), [
    'hq degraded: no link to paris and rome',
  ]);
  t.strictSame(flagged({ dr: 'down', paris: 'onStandby' }), ['hq down: no link']);
  t.match(
    flagged({ dr: 'noTunnel', paris: 'noTunnel' }),
    { length: 2, 0: /^dr/, 1: /^paris/ },
    'UDP is closed',
  );
});

t.test('the loss of one LAN degrades a site, and that of all takes it down', async (t) => {
  const lans = ['10.1.0.0/24', '10.2.0.0/24'];
  function without(...gone: string[]) {
    const known = lans.map((cidr, at) => ({
      cidr,
      interface: `lan${at}`,
      outer: ['wan0'],
      isLost: gone.includes(cidr),
    }));
    const links = known.map((one) => ({ name: one.interface, up: !one.isLost }));
    const { lost, isWhole } = lostLans(lans, [], known, {
      hops: known.filter(({ isLost }) => !isLost),
      links,
    });
    const { code, detect } = SITE_CONDITIONS.find((one) => one.code === 'site-lan-unreachable');
    const facts = {
      guard: { lostLans: lost, hasOtherLans: !isWhole },
      siteFacts: { own: { name: 'paris' } },
    };
    const [{ severity = 'critical', text }] = detect(facts);
    return [
      text,
      ...flagged({ dr: 'up', paris: 'up' }, [{ cause: code, severity, site_ids: ['paris'], from: null }]),
    ];
  }
  t.strictSame(without(lans[1]), [
    'this gateway cannot deliver to 10.2.0.0/24 at site paris: lan1 is down.',
    'paris degraded: a LAN is unreachable',
  ]);
  t.strictSame(without(...lans), [
    'this gateway cannot deliver to site paris: lan0 is down; lan1 is down.',
    'paris down: LAN unreachable',
  ]);
});

t.test('a hub without its LAN degrades no branch', async (t) => {
  const incident = { cause: 'site-lan-unreachable', severity: 'critical', site_ids: ['hq'], from: null };
  t.strictSame(flagged({ dr: 'up', paris: 'dropped' }), ['paris degraded: dropped']);
  t.strictSame(flagged({ dr: 'up', paris: 'dropped' }, [incident]), ['hq down: LAN unreachable']);
});

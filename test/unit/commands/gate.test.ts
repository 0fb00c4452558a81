/** The checks before every change: license, membership, cluster lock, and the place and scopes of a credential. */
import t from 'tap';
import type { DecisionContext } from '../../../src/commands/decision.ts';
import {
  misplacedCredential,
  refuseLockedOut,
  requireChangeable,
  requireFull,
  revokedCredential,
} from '../../../src/commands/gate.ts';
import { covers, knownScopes, parseScopes, SCOPES } from '../../../src/commands/scopes.ts';
import type { ClientId } from '../../../src/vocabulary/brand.ts';
import { id } from '../projections/history.ts';
import { ALLOWED, AT_HQ, answerTo, HQ, SECOND, SHOP, viewsOfSites } from './sites.ts';

const RECOVERY = { kind: 'recovery', id: null, address: null } as const;
const EXPIRY = AT_HQ.now + 1_000;
const EXPIRED = Date.parse('2030-06-01');

t.test('a change needs a membership, and the lease of a cluster lock', async (t) => {
  const views = viewsOfSites((sites) => {
    const lock = { fence: 2, holder: 'anna', purpose: 'apply', expires_at_ms: EXPIRY };
    sites.add(HQ, 'cluster.lock_acquired', id('clu', 1), lock, AT_HQ.now);
    sites.add(SECOND, 'peer.left', SECOND, { peer_id: SECOND });
    sites.add(HQ, 'peer.removed', SHOP, { peer_id: SHOP, last_seq: 3 });
  });
  const cases: readonly (readonly [Partial<DecisionContext>, RegExp])[] = [
    [{}, /anna/],
    [{ fence: 1 }, /anna/],
    [{ fence: 2 }, ALLOWED],
    [{ actor: RECOVERY }, ALLOWED],
    [{ now: EXPIRY }, ALLOWED],
    [{ now: EXPIRY, fence: 2 }, /no longer holds the cluster lock \(lease 2\)/],
    [{ now: EXPIRED }, ALLOWED],
    [{ localPeer: SECOND, actor: RECOVERY }, /this agent left cluster/],
    [{ localPeer: SHOP }, /this agent was removed from cluster/],
  ];
  for (const [context, answer] of cases)
    t.match(
      answerTo(() => requireChangeable(views, { ...AT_HQ, ...context })),
      answer,
      JSON.stringify(context),
    );
  t.match(revokedCredential(views, HQ, 'cli_1' as ClientId).message, /with it\.$/);
  t.match(revokedCredential(views, SHOP, 'cli_1' as ClientId).message, /with it; this agent was removed/);
});

t.test("a limited member has no full member's rights, and shares no credential with one", async (t) => {
  const views = viewsOfSites((sites) => [sites.credential(HQ, 1, 'a'), sites.credential(SHOP, 2, 'b')]);
  const full = (localPeer: typeof HQ) =>
    answerTo(() => requireFull(views, { ...AT_HQ, localPeer }, 'may not'));
  t.match([full(HQ), full(SHOP)], [ALLOWED, /^host-3 is a limited member and may not/]);
  const answersAt = (host: typeof HQ) =>
    views.credentials.list().map((one) => misplacedCredential(views, host, one)?.message ?? 'allowed');
  t.match(answersAt(SECOND), [
    ALLOWED,
    /created on the limited member host-3, and works only on that member/,
  ]);
  t.match(answersAt(SHOP), [/^host-3 is a limited member and accepts only its own/, ALLOWED]);
});

t.test('a rewind locks a credential out by its id, or by the peer that made it', async (t) => {
  const credentials = viewsOfSites((sites) => sites.credential(SECOND, 1, 'a')).credentials.list();
  const answerWith = (out: string) =>
    answerTo(() => credentials.map((one) => refuseLockedOut({ locksOut: (id) => id === out }, one)));
  t.match([id('cli', 1), SECOND, HQ].map(answerWith), [
    /A rewind does not undo that change/,
    /A rewind does not undo that change/,
    ALLOWED,
  ]);
});

t.test('a scope covers only itself, apart from admin and history.read', async (t) => {
  const wider: Record<string, readonly string[]> = {
    admin: SCOPES,
    'history.read': ['peers.read', 'services.read', 'history.read'],
  };
  for (const held of SCOPES)
    t.strictSame(
      SCOPES.filter((wanted) => covers([held], wanted)),
      wider[held] ?? [held],
    );
  t.strictSame(parseScopes(['urn:tillered:arctic:audit.read', 'admin'], '/s'), ['admin', 'audit.read']);
  t.throws(() => parseScopes(['newer'], '/s'), /there is no scope "newer"/);
  t.strictSame(knownScopes(['newer', 'peers.read']), ['peers.read']);
});

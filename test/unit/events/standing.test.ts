/** Whose events count, for small sets of claims. */
import t from 'tap';
import type { Claim } from '../../../events/roles/claims.ts';
import {
  cutOf,
  isPastEnd,
  judgementOf,
  LIMITED_EVENTS,
  meaningOf,
  standingOf,
} from '../../../events/roles/standing.ts';
import type { EventId, PeerId } from '../../../src/vocabulary/brand.ts';
import { hlcAt, peer } from '../projections/history.ts';

const [A, B, C, D] = [peer(1), peer(2), peer(3), peer(4)];

const idOf = (origin: PeerId, seq: number) => `${origin}/${seq}` as EventId;
/** Event `seq` of `origin`, about the events of `peer` after a number. */
const claim = (kind: Claim['kind'], origin: PeerId, seq: number, peer: PeerId, after = 0, more = {}) =>
  ({ kind, id: idOf(origin, seq), origin, seq, hlc: hlcAt(seq), peer, after, ...more }) as Claim;
const limit = (origin: PeerId, seq: number, peer: PeerId, after: number, reach: string[] = []) =>
  claim('limit', origin, seq, peer, after, { reach });
/** It names the event before it as the departure. */
const pin = (origin: PeerId, seq: number, peer: PeerId, after: number, more = {}) =>
  claim('pin', origin, seq, peer, after, {
    hash: 'm',
    asOf: 100,
    left: false,
    departures: [idOf(origin, seq - 1)],
    ...more,
  });
const removed = (origin: PeerId, seq: number, peer: PeerId, after: number, more = {}) => [
  claim('removal', origin, seq, peer),
  pin(origin, seq + 1, peer, after, more),
];

t.test("a former member's history ends at the earliest pin that counts", async (t) => {
  const gone = removed(A, 5, C, 7);
  const readmission = (by: PeerId, undone: EventId) =>
    claim('readmission', by, 9, C, 0, { undoes: [undone] });
  const cases: Record<string, readonly [readonly Claim[], number | undefined]> = {
    'a removal': [gone, 7],
    'no departure': [[pin(A, 6, C, 7)], undefined],
    'a leave': [[pin(A, 6, C, 7, { left: true })], 7],
    'one of two departures': [removed(A, 5, C, 7, { departures: ['other', idOf(A, 5)] }), 7],
    'an earlier pin': [[...gone, ...removed(B, 5, C, 3, { asOf: 99 })], 3],
    'a later pin': [[...gone, ...removed(B, 5, C, 9, { asOf: 101 })], 7],
    'a longer pin of the same time': [[...gone, ...removed(B, 5, C, 9)], 9],
    'a readmission': [[...gone, readmission(B, idOf(A, 5))], undefined],
    'a readmission for one of two departures': [
      [...removed(A, 5, C, 7, { departures: ['other', idOf(A, 5)] }), readmission(B, idOf(A, 5))],
      undefined,
    ],
    'a readmission for another departure': [[...gone, readmission(B, idOf(A, 1))], 7],
    "a limited member's readmission": [[...gone, limit(A, 1, B, 0), readmission(B, idOf(A, 5))], 7],
    "a limited member's pin": [[...gone, limit(B, 1, A, 5)], undefined],
    'a pin at a fork of its origin': [[...gone, claim('fork', B, 1, A, 5)], undefined],
    'a pin before a fork of its origin': [[...gone, claim('fork', B, 1, A, 6)], 7],
    'a pin past the end of its origin': [[...gone, ...removed(D, 1, A, 5)], undefined],
    'a pin at the end of its origin': [[...gone, ...removed(D, 1, A, 6)], 7],
    'a pin past the end of an origin with a later id': [
      [...removed(D, 5, C, 7), ...removed(A, 1, D, 5)],
      undefined,
    ],
    'a pin behind a fork that a former member reports': [
      [...gone, claim('fork', B, 9, A, 0), ...removed(D, 1, B, 8)],
      7,
    ],
  };
  for (const [what, [claims, end]] of Object.entries(cases))
    for (const order of [claims, claims.toReversed()]) t.equal(standingOf(order).ends.get(C)?.seq, end, what);

  const rivals = [...gone, ...removed(B, 5, C, 7, { hash: 'a' })];
  for (const order of [rivals, rivals.toReversed()])
    t.strictSame(standingOf(order).ends.get(C), {
      seq: 7,
      hash: 'a',
      asOf: 100,
      departures: [idOf(B, 5), idOf(A, 5)],
    });
  const mutual = [...removed(A, 5, B, 4), ...removed(B, 5, A, 4)];
  for (const order of [mutual, mutual.toReversed()])
    t.strictSame([...standingOf(order).ends.keys()], [B], 'of two that exclude each other, the ids decide');
});

t.test('nothing counts past an end, and no fork moves it', async (t) => {
  const after = (...more: Claim[]) => standingOf([...removed(A, 5, C, 7), ...more]);
  t.same(
    [7, 8].map((seq) => isPastEnd(after(), { origin: C, seq })),
    [false, true],
  );
  t.same(
    [7, 8].map((seq) => after(limit(C, seq, B, 0)).terms.has(B)),
    [true, false],
  );
  t.strictSame(
    [6, 7].map((seq) => after(claim('fork', B, 1, C, seq)).forks.get(C)),
    [undefined, 8],
  );
  t.ok(after(limit(B, 1, C, 2)).terms.has(C), 'a limit before the end stays');
  const forked = after(claim('fork', A, 1, B, 4), claim('fork', D, 1, B, 2));
  t.strictSame(
    [A, B, C].map((one) => cutOf(forked, one)),
    [Number.POSITIVE_INFINITY, 3, 8],
  );
});

t.test('the terms are those of the newest limit that no raise names', async (t) => {
  const limits = [
    limit(A, 1, C, 3, ['10.1.0.0/16']),
    limit(B, 2, C, 5, ['10.2.0.0/16', 'no network']),
    limit(A, 3, C, 8, ['10.3.0.0/16']),
  ];
  const raise = (...undoes: EventId[]) => claim('raise', A, 4, C, 9, { undoes });
  const accepted = (limit: EventId) => claim('acceptance', C, 6, C, 0, { limit });
  const claims = [...limits, raise(idOf(A, 3)), accepted(idOf(B, 2)), accepted(idOf(A, 3))];
  for (const order of [claims, claims.toReversed()])
    t.strictSame(standingOf(order).terms.get(C), {
      after: 3,
      reviewed: 5,
      lastSeq: 5 + LIMITED_EVENTS,
      reach: ['10.2.0.0/16'],
      limits: [idOf(A, 1), idOf(B, 2)],
      isAccepted: true,
    });
  t.equal(standingOf([...limits, raise(idOf(A, 3)), accepted(idOf(A, 3))]).terms.get(C)?.isAccepted, false);
  const raised = standingOf([...limits, raise(...limits.map(({ id }) => id))]);
  t.strictSame([raised.terms.has(C), raised.spans.get(C)], [false, [[3, 9]]]);
  t.match(
    standingOf([accepted(idOf(B, 2))]).terms.get(C),
    { after: 6, reach: { length: 0 }, isAccepted: true },
    'an acceptance limits its origin by itself',
  );
});

t.test("a limited member's event counts only if it is about that member or its credentials", async (t) => {
  const standing = { ...standingOf([limit(A, 1, C, 0)]), joined: new Map([[C, 6]]) };
  for (const [type, entity, seq, meaning, data = {}] of [
    ['service.created', C, 9, undefined],
    ['service.deleted', 'svc_1', 9, undefined],
    ['no.such_type', C, 9, undefined],
    ['peer.updated', C, LIMITED_EVENTS, 'fact'],
    ['peer.updated', C, LIMITED_EVENTS + 1, undefined],
    ['peer.updated', A, 9, undefined],
    ['peer.updated', C, 9, undefined, { name: 'hq' }],
    ['peer.registered', C, 3, 'fact', { name: 'shop' }],
    ['peer.registered', C, 4, undefined],
    ['license.installed', 'lic_1', 5, 'joining'],
    ['license.installed', 'lic_1', 6, undefined],
    ['history.rewound', 'history', 9, 'record'],
    ['credential.revoked', 'cli_1', 9, 'credential'],
    ['credential.revoked', C, 9, undefined],
  ] as const)
    t.equal(
      meaningOf(standing, { type, entity, data, origin: C, seq }),
      meaning,
      `${seq}: ${type} of ${entity}`,
    );
});

t.test('a judgement differs only where it concerns the events up to a number', async (t) => {
  const raised = (after: number) => [
    limit(A, 1, C, 3),
    claim('raise', A, 2, C, after, { undoes: [idOf(A, 1)] }),
  ];
  const limited = raised(0).slice(0, 1);
  const renewed = [...limited, limit(A, 2, C, 9)];
  for (const [one, other, lastAlike] of [
    [[], limited, 3],
    [limited, raised(7), 7],
    [limited, renewed, 3 + LIMITED_EVENTS],
  ] as const) {
    const isAlike = (last: number) =>
      judgementOf(standingOf(one), C, last) === judgementOf(standingOf(other), C, last);
    t.same([isAlike(lastAlike), isAlike(lastAlike + 1)], [true, false], `up to ${lastAlike}`);
  }
  const standing = standingOf(limited);
  const joined = { ...standing, joined: new Map([[C, 6]]) };
  t.same(
    [3, 4].map((last) => judgementOf(standing, C, last) === judgementOf(joined, C, last)),
    [true, false],
  );
});

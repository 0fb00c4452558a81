import t from 'tap';
import type { Claim } from '../../../events/roles/claims.ts';
import { consentMessage } from '../../../events/roles/consent.ts';
import { decideClaims } from '../../../events/roles/contest.ts';
import { LIMITED_EVENTS, standingOf } from '../../../events/roles/standing.ts';
import type { Identity } from '../../../src/identity/contract.ts';
import type { EventId, Hlc } from '../../../src/vocabulary/brand.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { newIdentity } from '../local-peer.ts';
import { decideAsReleased } from './released-contest.ts';

const [hq, thief, third] = [newIdentity(), newIdentity(), newIdentity()];
const base64 = (bytes: Uint8Array) => Buffer.from(bytes).toString('base64');
const said = ({ peerId }: Identity, seq: number, id: string) => ({
  id: id as EventId,
  origin: peerId,
  seq,
  hlc: `${seq}` as Hlc,
});

t.test('any claims are decided as 1.7.0 decides them', async (t) => {
  const members = [hq, thief, third];
  const consents = new Map(
    members.flatMap((guest) =>
      members.map(({ peerId }) => {
        const signature = base64(guest.sign(consentMessage(peerId)));
        return [guest.peerId + peerId, { public_key: base64(guest.publicKey), signature }];
      }),
    ),
  );
  const random = seededRandom(1);
  const below = (count: number) => Math.floor(random.fraction() * count);
  let [contested, differing] = [0, 0];
  for (let round = 0; round < 3_000; round += 1) {
    const anyId = () => `evt_${below(6)}` as EventId;
    const claims = members.flatMap((member, at) =>
      Array.from({ length: below(6) }, (_, index): Claim => {
        const own = said(member, 2 * index + 1, anyId());
        const { peerId: peer } = members[(at + 1 + below(2)) % 3] as Identity;
        const about = { ...own, peer, after: below(8) };
        const consent = below(25) === 0 ? consents.get(peer + member.peerId) : undefined;
        const kind = below(10);
        if (kind < 5) return { ...about, kind: 'limit', reach: [], ...(consent && { consent }) };
        if (kind < 7) return { ...about, kind: 'raise', undoes: [anyId(), anyId(), anyId()] };
        if (kind < 8) return { ...about, kind: 'fork', peer: below(4) === 0 ? member.peerId : peer };
        return kind < 9 ? { ...own, kind: 'acceptance', limit: anyId() } : { ...own, kind: 'registration' };
      }),
    );
    const released = decideAsReleased(claims);
    if (released.limits.length < claims.filter(({ kind }) => kind === 'limit').length) contested += 1;
    if (JSON.stringify(decideClaims(claims)) !== JSON.stringify(released)) differing += 1;
  }
  t.equal(differing, 0);
  t.ok(contested > 1_000, `${contested} rounds had a limit that fell`);
});

for (const hasAccepted of [true, false])
  t.test(`a whole share of refused claims costs linear work (accepted: ${hasAccepted})`, async (t) => {
    let reads = 0;
    const counting = <T extends object>(value: T): T =>
      new Proxy(value, {
        get(target, key) {
          reads += 1;
          return Reflect.get(target, key);
        },
      });
    const undoes = counting(Array.from({ length: 20 }, (_, at) => `evt_${at}`));
    const forged = Array.from({ length: LIMITED_EVENTS }, (_, at): Claim => {
      const own = { ...said(thief, at + 5, `evt_${at}`), after: at % 7 };
      if (at % 4 === 0) return { ...own, kind: 'limit', peer: hq.peerId, reach: [] };
      if (at % 4 === 1) return { ...own, kind: 'raise', peer: hq.peerId, undoes };
      if (at % 4 === 2 || !hasAccepted) return { ...own, kind: 'fork', peer: thief.peerId };
      return { ...own, kind: 'acceptance', limit: own.id };
    });
    const { terms, forks } = standingOf([
      { ...said(hq, 3, 'evt_first'), kind: 'registration' },
      { ...said(hq, 9, 'evt_limit'), kind: 'limit', peer: thief.peerId, after: 0, reach: [] },
      ...forged.map(counting),
    ]);
    t.same([[...terms.keys()], forks.size], [[thief.peerId], 0]);
    t.ok(reads < 300 * LIMITED_EVENTS, `${reads} reads of ${LIMITED_EVENTS} claims`);
  });

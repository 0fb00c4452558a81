/** Two gateways under keepalived's rule: the address moves when only its holder fails the check. */
import t from 'tap';
import { createPairJudge, type PairReading } from '../../../src/health/pair.ts';

/** A site, and the seconds between which a gateway knows that it misses the site. */
type Outage = readonly [site: string, from: number, to: number];

interface Story {
  readonly sites: readonly string[];
  readonly holder: readonly Outage[];
  readonly standby: readonly Outage[];
  /** The gateways reach each other until this second. */
  readonly talkUntil: number;
}

const END = 600;

/** The seconds at which the address moves, and those at which the first holder fails the check. */
function play({ sites, holder, standby, talkUntil }: Story) {
  const judges = [createPairJudge(0), createPairJudge(0)];
  const [moves, failures]: number[][] = [[], []];
  let holds = 0;
  for (let second = 0; second < END; second += 2) {
    const missedAt = (when: number) =>
      [holder, standby].map((outages) =>
        outages.filter(([, from, to]) => from <= when && when < to).map(([site]) => site),
      );
    const [missed, asked] = [missedAt(second), missedAt(second - 2)];
    const fit = judges.map(
      (judge, own) =>
        judge({
          at: second * 1_000,
          holdsAddress: holds === own,
          isReported: true,
          hasLan: true,
          reached: sites.length - missed[own].length,
          missed: missed[own],
          partner: {
            missed: second < talkUntil && asked[own].length > 0 ? asked[1 - own] : undefined,
            hasSession: talkUntil > 0 && second < talkUntil + 30,
            isActive: holds !== own,
            state: 'up',
          },
        }).check.ok,
    );
    if (!fit[0]) failures.push(second);
    if (fit[holds] || !fit[1 - holds]) continue;
    holds = 1 - holds;
    moves.push(second);
  }
  return { moves, failures };
}

const SHOPS = ['paris', 'rome', 'oslo'];
const all = (sites: readonly string[], from: number, to = END): Outage[] =>
  sites.map((one) => [one, from, to]);

t.test('a dead branch trips no check, whichever gateway notices first', async (t) => {
  for (const sites of [['rome'], SHOPS])
    for (const lag of [-14, 0, 14])
      t.same(
        play({
          sites,
          holder: [['rome', 100, 300]],
          standby: [['rome', 100 + lag, 300 - lag]],
          talkUntil: END,
        }),
        { moves: [], failures: [] },
        `${sites.length} branches, ${lag} s`,
      );
});

t.test('shops that close one after another move nothing', async (t) => {
  const sites = Array.from({ length: 20 }, (_, index) => `shop${index}`);
  const closing = (lag: number) => sites.map((one, index): Outage => [one, 100 + 10 * index + lag, END]);
  t.same(play({ sites, holder: closing(0), standby: closing(14), talkUntil: END }).moves, []);
});

t.test('a holder that loses its uplink gives the address up, although a shop is closed', async (t) => {
  const closed = all(['rome'], 50);
  const holder = [...closed, ...all(['paris', 'oslo'], 200, 400)];
  t.same(play({ sites: SHOPS, holder, standby: closed, talkUntil: 195 }).moves, [204]);
  t.same(play({ sites: SHOPS, holder, standby: closed, talkUntil: END }).moves, [220], 'the partner answers');
  t.same(play({ sites: SHOPS, holder, standby: closed, talkUntil: 0 }).moves, [220], 'it never did');
});

t.test('the gateway that reaches more sites gets the address', async (t) => {
  const moves = (holder: string[], standby: string[]) =>
    play({ sites: SHOPS, holder: all(holder, 100), standby: all(standby, 100), talkUntil: END }).moves;
  t.same(moves(['paris', 'rome'], ['oslo']), [122]);
  t.same(moves(['paris'], ['oslo']), []);
  t.same(moves([], ['oslo']), []);
});

t.test("a dead hub moves no branch's address, also if the gateways cannot ask each other", async (t) => {
  for (const talkUntil of [0, END])
    for (const noticed of [-14, 14])
      for (const returned of [-30, 30])
        t.same(
          play({
            sites: ['hq'],
            holder: [['hq', 100, 300]],
            standby: [['hq', 100 + noticed, talkUntil === 0 ? 300 + returned : 300 + returned / 2]],
            talkUntil,
          }).moves,
          [],
        );
});

t.test('a gateway without its LAN fails the check until VRRP has heard the partner again', async (t) => {
  const judge = createPairJudge(0);
  const partner = { missed: undefined, hasSession: true, isActive: true, state: 'up' } as const;
  const reading = { holdsAddress: true, isReported: true, hasLan: true, reached: 1, missed: [], partner };
  t.same(
    [false, true, false, false].map(
      (isCutOff, at) => judge({ ...reading, isCutOff, at: at * 2_000 }).check.ok,
    ),
    [true, false, false, true],
  );
});

t.test('a lasting fault of the address is reported', async (t) => {
  function faultAfter(seconds: number, own: Partial<PairReading>, other: Partial<PairReading['partner']>) {
    const judge = createPairJudge(0);
    const partner = { missed: undefined, hasSession: true, isActive: false, state: 'up', ...other } as const;
    const reading = {
      holdsAddress: false,
      isReported: true,
      hasLan: true,
      reached: 1,
      missed: [],
      ...own,
      partner,
    };
    judge({ ...reading, at: 0 });
    return judge({ ...reading, at: seconds * 1_000 }).fault;
  }
  t.equal(faultAfter(16, {}, {}), 'unheld');
  t.equal(faultAfter(6, {}, {}), undefined, 'a move');
  t.equal(faultAfter(60, {}, { isActive: true }), undefined, 'a standby');
  t.equal(faultAfter(60, { holdsAddress: true }, {}), undefined, 'a holder');
  t.equal(faultAfter(60, {}, { isActive: true, state: 'down' }), 'abandoned');
  t.equal(faultAfter(60, { holdsAddress: true }, { isActive: true }), 'doubled');
  t.equal(faultAfter(60, { holdsAddress: true }, { isActive: true, state: 'down' }), undefined);
  t.equal(faultAfter(16, { holdsAddress: true, isCutOff: true }, { isActive: true }), 'cut_off');
  t.equal(faultAfter(16, { hasLan: false }, { isActive: true }), 'misplaced');
  t.equal(faultAfter(60, { isReported: false }, {}), undefined, 'no full member has answered');
  t.equal(faultAfter(60, { reached: 0, missed: ['hq'] }, {}), undefined, 'its log may be old');
});

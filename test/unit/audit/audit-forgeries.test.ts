/** One forgery for each check of `audit verify`. The forger links the lines again, so only that check can find it. */
import t from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { canonicalJson, eventPreimage } from '../../../events/proof/canonical.ts';
import { hashPreimage } from '../../../events/proof/chain.ts';
import { closeLine, eventCore, FIRST_LINK } from '../../../src/audit/format.ts';
import { createAuditVerifier, MOST_FAULTS, MOST_FOREIGN_FAULTS } from '../../../src/audit/verify.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import {
  agentStarted,
  keyOf,
  openHost,
  operator,
  routeAdded,
  temporaryDirectory,
} from '../events/given-log.ts';
import { given, peer } from '../projections/history.ts';
import { base64, exported, relinked, verified } from './audit-lab.ts';

type Line = ReturnType<typeof JSON.parse>;
type Forgery = (lines: Line[]) => unknown;

const HASH = 'a'.repeat(64);

function written({ link: _, event, ...rest }: Line): string {
  if (event === undefined) return closeLine(JSON.stringify(rest).slice(0, -1), FIRST_LINK);
  const body = eventPreimage(event, canonicalJson(event.data));
  const [before, after] = [rest.before, rest.after].map((value) => JSON.stringify(value));
  return closeLine(eventCore({ ...rest, before, after, hash: hashPreimage(body) }, body), FIRST_LINK);
}

const all = (lines: Line[], kind: string): Line[] => lines.filter((line) => line.kind === kind);
/** Changes the last line of a kind. */
const set = (kind: string, fields: object) => (lines: Line[]) =>
  Object.assign(all(lines, kind).at(-1), fields);
const drop = (kind: string) => (lines: Line[]) => lines.splice(lines.indexOf(all(lines, kind)[0]), 1);
const setChain = (fields: object) => (lines: Line[]) =>
  Object.assign(all(lines, 'trailer')[0].chains[0], fields);
const covers = (lines: Line[]): Line[] => all(lines, 'trailer')[0].extent.covers;

const OF_WHOLE: readonly (readonly [RegExp, Forgery])[] = [
  [/^$/, () => {}],
  [/the file is empty/, (lines) => lines.splice(0)],
  [/the header is missing before it/, drop('header')],
  [/it is a second header/, (lines) => lines.splice(1, 0, lines[0])],
  [/its format is "other"/, set('header', { format: 'other' })],
  [/a checkpoint that the exporter has not signed/, set('header', { cosigned: ['note'] })],
  [/no usable key for its origin.*no usable key for the exporter/, set('header', { keys: {} })],
  [
    /no usable key for its origin/,
    ([header]) => Object.assign(header.keys, { [header.exporter]: base64(keyOf(2)) }),
  ],
  [/its time is not that of its clock/, set('event', { time: '2020-01-01T00:00:00.000Z' })],
  [/its position is not after/, set('event', { position: 3 })],
  [/before and after values do not follow/, set('event', { before: { priority: 1 } })],
  [/before and after values do not follow/, set('event', { after: { priority: 1 } })],
  [/its prev_hash is not/, (lines) => Object.assign(all(lines, 'event')[2].event, { prev_hash: HASH })],
  [/its sequence number is 2 but 1 was expected/, (lines) => Object.assign(lines[1].event, { seq: 2 })],
  [/it signs event 9, but/, set('signature', { seq: 9 })],
  [/it signs event 3, but/, set('signature', { hash: HASH })],
  [/no signature covers its end/, (lines) => lines.splice(lines.indexOf(all(lines, 'signature').at(-1)), 1)],
  [/it counts 9 signatures/, set('trailer', { signatures: 9 })],
  [/does not end the local chain/, set('trailer', { chains: [] })],
  [/does not end the local chain/, setChain({ first_seq: 9 })],
  [/does not end the local chain/, setChain({ last_seq: 9 })],
  [/does not end the local chain/, setChain({ last_hash: HASH })],
  [/has nothing of the local chain/, setChain({ origin: peer(9) })],
  [/the file has other events of it/, (lines) => covers(lines).pop()],
  [/the file has other events of it/, (lines) => Object.assign(covers(lines)[0], { last_seq: 9 })],
  [/without its trailer/, (lines) => lines.splice(-2)],
  [/seals an export without a trailer/, drop('trailer')],
  [/without the seal its header announces/, drop('seal')],
  [/it is the seal of peer_0+9, not of/, set('seal', { peer_id: peer(9) })],
  [/it is not the exporter's/, set('event', { recorded_at: '2020-01-01T00:00:00.000Z' })],
  [/it comes after the end/, (lines) => lines.push(lines.at(-1))],
  [/it comes after the end/, (lines) => lines.splice(-1, 0, lines.at(-2))],
];

const OF_FILTERED: typeof OF_WHOLE = [
  [/^$/, () => {}],
  [/it continues with event 9 where/, set('left_out', { first_seq: 9 })],
  [/it leaves nothing out/, set('left_out', { hashes: [] })],
  [
    /no signature precedes it/,
    (lines) => {
      const at = lines.indexOf(all(lines, 'event')[0]);
      lines.splice(at + 1, 0, { ...all(lines, 'left_out')[0], stream: 'config', first_seq: 2 });
    },
  ],
  [/other events of it/, (lines) => covers(lines).map((one) => Object.assign(one, { first_seq: 2 }))],
  [/other events of it/, (lines) => covers(lines).map((one) => Object.assign(one, { last_seq: 2 }))],
];

t.test('each forgery is found by its own check', async (t) => {
  const log = openHost({ path: `${temporaryDirectory(t)}/arctic.db` });
  t.teardown(() => log.close());
  for (const event of [agentStarted, ...[1, 2, 3].map(routeAdded)]) log.append([event], operator);
  for (const [filter, forgeries] of [
    [{}, OF_WHOLE],
    [{ types: ['route.added'] }, OF_FILTERED],
  ] as const) {
    const honest = exported(log, filter);
    for (const [fault, forge] of forgeries) {
      const lines = honest.map((line) => JSON.parse(line));
      forge(lines);
      const { faults } = verified(relinked(lines.map(written)));
      t.match(faults.map(({ what }) => what).join('; '), fault, String(fault));
    }
  }
});

t.test('a loss is reported from its event or from the trailer, and only a first name counts', async (t) => {
  const log = openHost({ path: `${temporaryDirectory(t)}/arctic.db` });
  t.teardown(() => log.close());
  const until = '2026-01-01T00:00:00.000Z';
  const loss = { restored: false, count: 5, from: null, until };
  const lost = { ...loss, kept: 0, witness: peer(2), witnessed_at: until, note: '' };
  log.append([{ type: 'log.lost', entity: 'agent', data: lost }], operator);
  const [, registered] = given((history) => history.member(1)).history.events;
  for (const name of ['first', 'second']) {
    const data = { ...registered?.data, peer_id: log.origin, public_key: base64(keyOf(1)), name };
    log.append([{ type: 'peer.registered', entity: log.origin, data } as AnyNewEvent], operator);
  }
  const unstated = exported(log, {}, { seal: false }).map((line) => line.replace('"losses":', '"x":'));
  for (const lines of [relinked(unstated), exported(log, { types: ['route.added'] })]) {
    const { losses, names } = verified(lines);
    t.strictSame([losses, [...names.values()]], [[{ position: 1, ...loss }], ['first']]);
  }
});

t.test("a member that misstates its own key does not spoil another host's export", async (t) => {
  const directory = temporaryDirectory(t);
  const [log, liar] = [
    openHost({ path: `${directory}/1.db` }),
    openHost({ path: `${directory}/2.db`, n: 2 }),
  ];
  t.teardown(() => [log, liar].map((one) => one.close()));
  log.append([agentStarted], operator);
  const peer_id = liar.origin;
  const data = { peer_id, public_key: base64(keyOf(3)), name: null, address: '10.0.0.2:8080', endpoints: [] };
  atOnce(
    log.receiving(
      peer_id,
      keyOf(2),
      liar.append([{ type: 'peer.admitted', entity: peer_id, data }], operator),
    ),
  );
  const lines = exported(log);
  const { faults, keys } = verified(lines, [base64(keyOf(1))]);
  t.strictSame([faults, keys.flatMap(({ contradictedBy }) => contradictedBy)], [[], [peer_id]]);
  t.equal(verified(lines, [base64(keyOf(4))]).sound, false, "with a stranger's root key");
});

t.test('a file of another kind is given up, and only its first faults are listed', async (t) => {
  const verifier = createAuditVerifier();
  for (let line = 1; line < MOST_FOREIGN_FAULTS; line += 1) verifier.push('other');
  t.notOk(verifier.isForeign());
  verifier.push('other');
  t.ok(verifier.isForeign());
  t.equal(verifier.finish().faults.length, MOST_FAULTS);
});

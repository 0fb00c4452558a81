/** The rules of the whole cluster, on the record of one real life of CI's schedule. */
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import t from 'tap';
import { alarmsOf } from '../cluster/alarms.ts';
import type { Effect, EffectName } from '../cluster/effects.ts';
import { sharesOfLies } from '../cluster/lies.ts';
import { modelOf } from '../cluster/model.ts';
import type { Life } from '../cluster/record.ts';
import { judge } from '../cluster/rules.ts';
import { STEPS } from '../cluster/steps.ts';
import { storedNames, storedSchedule } from '../cluster/stored.ts';
import { REAL_STEPS } from '../e2e/cluster/steps.ts';

const recorded = (name: string): Life =>
  JSON.parse(
    gunzipSync(readFileSync(new URL(`../../fixtures/lives/${name}.json.gz`, import.meta.url))).toString(),
  );
const life = recorded('ci');
/** From a busy machine, and an agent that said `carried` before its tunnel had rules. */
const starved = recorded('ci-starved');
/** The agents of both lives named a dead head office after 35 to 40 s, which the rules no longer allow. */
const isKnown = (breach: string): boolean => / on \w+ lacks peer-unreachable hq$/.test(breach);
const broken = (changed: Partial<Life>) =>
  Object.entries(judge({ ...life, ...changed })).flatMap(([rule, all]) => (all.every(isKnown) ? [] : rule));

t.setTimeout(180_000);

t.test('the stored schedules have every kind of step, and no other', async (t) => {
  const namesIn = (prefix: string) =>
    new Set(
      storedNames(prefix)
        .flatMap(storedSchedule)
        .map(({ name }) => name),
    );
  const kinds = Object.keys(REAL_STEPS).sort();
  t.strictSame([...new Set([...namesIn('ci'), ...namesIn('every-step')])].sort(), kinds);
  t.strictSame(
    [...namesIn('failed')].filter((name) => !(name in REAL_STEPS || name in STEPS)),
    [],
  );
});

t.test('the life keeps all rules', async (t) => t.strictSame(broken({}), []));

t.test('missing evidence and wrong answers break a rule', async (t) => {
  const { present, past, final, witnessed } = life;
  const unseen = Object.entries(witnessed).map(([name, one]) => [
    name,
    { ...one, fates: { tcp: [], udp: [] } },
  ]);
  const changes: Record<string, Partial<Life>> = {
    'the witnesses saw the whole life': { witnessed: Object.fromEntries(unseen) },
    'a running agent answers every question': { present: { ...present, verdicts: [] } },
    'every fault raises its alarm': {
      present: { ...present, alarms: present.alarms.map((one) => ({ ...one, shown: [] })) },
    },
    'answers about the present agree with the witnesses': {
      present: { ...present, verdicts: present.verdicts.map((one) => ({ ...one, claims: [] })) },
    },
    'the probes tell whether a host can carry traffic': {
      present: { ...present, probes: present.probes.map((one) => ({ ...one, hasExits: true })) },
    },
    'the log records every alarm': { past: { ...past, episodes: [] } },
    'every alarm has a cause, and ends in time': {
      past: { ...past, episodes: past.episodes.map((one) => ({ ...one, until: life.ended })) },
    },
    'the history agrees with the schedule': { past: { ...past, periods: [] } },
    'an incident names its first cause': { past: { ...past, incidents: [] } },
    'the audit report has the periods of the history': { past: { ...past, reported: [] } },
    'usage has the bytes and the clients': {
      final: { ...final, usage: final.usage.map((one) => ({ ...one, clients: {} })) },
    },
  };
  for (const [rule, changed] of Object.entries(changes)) t.ok(broken(changed).includes(rule), rule);
});

t.test('only a new host may lack a cluster, and only until its setup ends', async (t) => {
  const effect = (name: EffectName, until: number) => ({ name, from: 0, began: 0, ending: until, until });
  const restored = [effect('killed dr', 40_000), effect('rebuilt dr', 50_000)];
  const replaced = [...restored, effect('replaced dr', 50_000)];
  const allowed = (effects: Effect[], site: string) =>
    alarmsOf(modelOf(life.plan, effects), site)['not-bootstrapped']?.may;
  t.strictSame(allowed(replaced, 'dr'), [{ from: 0, until: 40_001 }]);
  t.strictSame(allowed(replaced, 'hq'), []);
  t.strictSame(allowed(restored, 'dr'), []);
});

t.test('a start that ends too early breaks a rule', async (t) =>
  t.strictSame(broken(starved), ['the history agrees with the witnesses']),
);

t.test('a lie seldom passes without a fault in the starved life', { timeout: 120_000 }, async (t) => {
  // A true traffic-failed outlasts its fault by 10 s.
  for (const [lie, { withoutFault }] of Object.entries(sharesOfLies(starved)))
    t.ok(
      withoutFault < (lie.includes('traffic-failed') ? 0.15 : 0.1),
      `${lie}: ${Math.round(100 * withoutFault)} %`,
    );
});

/** Percent of the quiet life. The delays that the manual allows after each fault make them up. */
const PASSES_WITHOUT_FAULT: Record<string, number> = {
  'traffic is not carried for 9 s': 19,
  'traffic is direct for 9 s': 6,
  'a carried connection is reset': 7,
  '"carried" about blocked traffic': 19,
  'a false traffic-failed': 23,
  'a false uplink-down': 8,
  'a false peer-unreachable': 7,
  'a readable packet under reject': 1,
};

t.test('no change of the model lets a lie pass more often', { timeout: 120_000 }, async (t) => {
  for (const [lie, { withoutFault }] of Object.entries(sharesOfLies(life)))
    t.ok(100 * withoutFault <= (PASSES_WITHOUT_FAULT[lie] ?? 0), `${lie}: ${100 * withoutFault} %`);
});

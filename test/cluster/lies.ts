/** Gives lies to the rules at each second of a life, and measures the share of seconds in which each would pass. Pure. */
import { type Case, caseOf } from './case.ts';
import type { Fate, Site, Span, Witnessed, Workload } from './contract.ts';
import { deviceOf, HUB, multihomed, partnersOf, siteOf, sitesOf } from './plan.ts';
import type { Life, Present } from './record.ts';
import { RULES } from './rules.ts';
import { instant, type Spans, touches, union } from './spans.ts';

const NO_ANSWER: Present = { verdicts: [], alarms: [], probes: [], unanswered: [] };
const UNSEEN: Witnessed = {
  fates: { tcp: [], udp: [] },
  ...{ readable: [], resets: [], stalls: [], wrong: [] },
  carriedBytes: { least: 0, most: 0 },
};

/** One lie about one workload, line or peer. */
interface Lie {
  /** The schedule really has a fault there, so the statement may be no lie. */
  readonly faulty: Spans;
  readonly rules: readonly string[];
  /** The only evidence that these rules get. */
  tell(ms: number): Partial<Life>;
}

const FATE = 'traffic has the fate that the schedule gives it';
const nineSeconds = (ms: number): Span => ({ from: ms - 4_500, until: ms + 4_500 });

function liesIn({ plan, model }: Case): Readonly<Record<string, readonly Lie[]>> {
  const outage = (workload: Workload) =>
    union(...sitesOf(workload).flatMap((site) => [model.down(site).may, model.offline(site).may]));
  const seen = (own: Workload, told: Partial<Witnessed>) => ({
    witnessed: Object.fromEntries(
      plan.workloads.map((one) => [one.name, { ...UNSEEN, ...(one === own && told) }]),
    ),
  });
  const fate = (own: Workload, ms: number, fate: Fate) =>
    seen(own, { fates: { tcp: [{ ...nineSeconds(ms), fate }], udp: [] } });
  const ofWorkloads = (
    rules: string[],
    tell: (workload: Workload, ms: number) => Partial<Life>,
    all = plan.workloads,
  ) => all.map((workload) => ({ faulty: outage(workload), rules, tell: (ms: number) => tell(workload, ms) }));
  const alarm = (site: Site, shown: string, faulty: Spans): Lie => ({
    faulty,
    rules: ['every alarm has a cause, and ends in time'],
    tell: (ms) => ({
      present: { ...NO_ANSWER, alarms: [{ question: 'status', site, shown: [shown], ...instant(ms) }] },
    }),
  });
  const carried = ({ services }: Workload, ms: number) =>
    services.map(({ name, entry }) => ({
      question: 'services',
      site: entry,
      service: name,
      claims: [],
      ...instant(ms),
    }));
  return {
    'traffic is not carried for 9 s': ofWorkloads([FATE], (one, ms) => fate(one, ms, 'blocked')),
    'traffic is direct for 9 s': ofWorkloads([FATE], (one, ms) => fate(one, ms, 'direct')),
    'a carried connection is reset': ofWorkloads(['no connection is reset without a cause'], (one, ms) =>
      seen(one, { resets: [ms] }),
    ),
    '"carried" about blocked traffic': ofWorkloads(
      [FATE, 'answers about the present agree with the schedule'],
      (one, ms) => ({ ...fate(one, ms, 'blocked'), present: { ...NO_ANSWER, verdicts: carried(one, ms) } }),
    ),
    'a false traffic-failed': plan.workloads.map((one) =>
      alarm(one.services[0].entry, `traffic-failed ${one.name}`, outage(one)),
    ),
    'a false uplink-down': plan.lines
      .filter((line) => multihomed(plan).includes(siteOf(line)) && !plan.standby.includes(line))
      .map((line) => alarm(siteOf(line), `uplink-down ${deviceOf(line)}`, model.cut(line).may)),
    'a false peer-unreachable': plan.sites.flatMap((site) =>
      plan.sites
        .filter(
          (peer) => peer !== site && (site === HUB || peer === HUB || partnersOf(plan, site).includes(peer)),
        )
        .map((peer) =>
          alarm(site, `peer-unreachable ${peer}`, union(model.apart(site, peer).may, model.down(site).may)),
        ),
    ),
    'a readable packet under reject': ofWorkloads(
      ['nothing is readable under reject'],
      (one, ms) => seen(one, { readable: [instant(ms)] }),
      plan.workloads.filter(({ services }) => services.every(({ policy }) => policy === 'reject')),
    ),
  };
}

/** By lie: the share of all seconds and subjects in which it passes, and the part of that outside a real fault of its subject. */
export function sharesOfLies(life: Life): Record<string, { passes: number; withoutFault: number }> {
  const judged = caseOf(life);
  const past = { ...life.past, episodes: [], events: [] };
  const seconds = Array.from(
    { length: (life.ended - life.began) / 1_000 },
    (_, at) => life.began + 1_000 * at + 500,
  );
  return Object.fromEntries(
    Object.entries(liesIn(judged)).map(([name, lies]) => {
      const passed = lies.flatMap(({ faulty, rules, tell }) =>
        seconds
          .filter((ms) => {
            const told = caseOf({ ...life, past, ...tell(ms) }, judged);
            return rules.every((rule) => RULES[rule]?.(told).length === 0);
          })
          .map((ms) => touches(faulty, instant(ms))),
      );
      const share = ({ length }: readonly unknown[]) => length / lies.length / seconds.length;
      return [name, { passes: share(passed), withoutFault: share(passed.filter((isFaulty) => !isFaulty)) }];
    }),
  );
}

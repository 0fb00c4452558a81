/** Compares the conditions, the events and the probes with the model. */
import { countsOf } from './alarms.ts';
import type { Case, Rules } from './case.ts';
import type { Site, Span } from './contract.ts';
import * as manual from './manual.ts';
import { enteringAt } from './plan.ts';
import type { Episode } from './record.ts';
import {
  any,
  covers,
  FOREVER,
  instant,
  maybe,
  moved,
  plus,
  type Truth,
  touches,
  union,
  without,
} from './spans.ts';

const codeOf = (alarm: string): string => alarm.split(' ')[0] as string;
/** The log keeps so many episodes of one alarm apart. It delays the end of further ones. */
const MAX_EPISODES = 6;

/** An alarm without a subject stands for all subjects of its code. */
function truthOf({ alarms }: Case, site: Site, alarm: string): Truth {
  const own = alarms[site] ?? {};
  const alike = () => Object.entries(own).flatMap(([key, truth]) => (codeOf(key) === alarm ? truth : []));
  return own[alarm] ?? own[codeOf(alarm)] ?? any(...alike());
}

const demanded = ({ alarms }: Case, site: Site) =>
  Object.entries(alarms[site] ?? {}).filter(([, { must }]) => must.length > 0);

/** behavior.md: the outage of an idle peer is dated from when it was last heard, and `began_by` ends that uncertainty. */
function unheardWhileIdle({ plan, model }: Case, { site, alarm, beganBy }: Episode): readonly Span[] {
  if (beganBy === undefined) return [];
  const peer = alarm.split(' ')[1] as Site;
  const inUse = (entry: Site, exit: Site) =>
    enteringAt(plan, entry).flatMap((one) => (one.exits.includes(exit) ? model.uses(one, exit).must : []));
  return without(
    [{ from: beganBy - manual.IDLE_PATH, until: beganBy }],
    union(inUse(site, peer), inUse(peer, site)),
  );
}

function falseEpisodes(life: Case, episode: Episode): readonly Span[] {
  const { site, alarm, from, until, times } = episode;
  const right = union(
    moved(truthOf(life, site, alarm).may, -manual.REVIEW, manual.RECORD.look),
    life.blurred(site),
    unheardWhileIdle(life, episode),
  );
  const count = life.past.episodes.filter((one) => one.site === site && one.alarm === alarm).length;
  if (times === 1 && count <= MAX_EPISODES) return without(life.within([episode]), right);
  return [from, until]
    .filter((ms) => ms >= life.began && ms !== FOREVER && !covers(right, instant(ms)))
    .map(instant);
}

/** The times at which the log must have an alarm. */
function recordable({ model, began, blurred, within }: Case, site: Site, { must }: Truth) {
  const { confirm, settle, look } = manual.RECORD;
  const starts = plus(union(model.absent(site).may, [{ from: began - 1, until: began }]), settle - look);
  const seen = moved(without(within(must), starts, model.down(site).may), look, -confirm);
  // An episode ends at the date of a crash, as a period does.
  return without(seen, blurred(site), model.crashed(site));
}

export const ALARM_RULES: Rules = {
  'every alarm has a cause, and ends in time': (life) => [
    ...life.present.alarms.flatMap((asked) =>
      asked.shown
        .filter((alarm) => !touches(truthOf(life, asked.site, alarm).may, asked))
        .map((alarm) => `${life.when(asked)}: ${asked.question} on ${asked.site} shows ${alarm}`),
    ),
    ...life.past.episodes.flatMap((one) =>
      falseEpisodes(life, one).map((span) => `${life.when(span)}: ${one.site} records ${one.alarm}`),
    ),
    ...life.past.events
      .filter((one) => !touches(union(truthOf(life, one.site, one.alarm).may, life.blurred(one.site)), one))
      .map((one) => `${life.when(one)}: ${one.site} records ${one.alarm}`),
  ],

  'every fault raises its alarm': (life) =>
    life.present.alarms.flatMap((asked) =>
      demanded(life, asked.site)
        .filter(([, { must }]) => covers(must, asked))
        .filter(([alarm]) => !asked.shown.includes(asked.question === 'metrics' ? codeOf(alarm) : alarm))
        .map(([alarm]) => `${life.when(asked)}: ${asked.question} on ${asked.site} lacks ${alarm}`),
    ),

  'the log records every alarm': (life) =>
    life.plan.sites.flatMap((site) => {
      const recorded = (all: readonly Episode[], alarm: string) =>
        all.filter((one) => one.site === site && one.alarm === alarm);
      const lacks = (alarm: string) => (span: Span) =>
        `${life.when(span)}: the log of ${site} lacks ${alarm}`;
      const crashes = life.model
        .had(`killed ${site}`)
        .may.filter((span) => !touches(life.blurred(site), span));
      return [
        ...demanded(life, site).flatMap(([alarm, truth]) =>
          without(recordable(life, site, truth), union(recorded(life.past.episodes, alarm))).map(
            lacks(alarm),
          ),
        ),
        ...crashes
          .filter((span) => !recorded(life.past.events, 'agent.crashed').some((one) => touches([span], one)))
          .map(lacks('agent.crashed')),
      ];
    }),

  'the probes tell whether a host can carry traffic': ({ plan, model, present, when }) =>
    present.probes.flatMap((probe) => {
      const { site, isReady, hasExits } = probe;
      const stranded = any(
        maybe(model.absent(site).may),
        ...enteringAt(plan, site).flatMap((service) => [
          model.noExit(service, 'tcp'),
          maybe(
            countsOf(model, service, site)['unencrypted'] ?? [],
            model.causes(service)['exit_removed']?.may ?? [],
          ),
        ]),
      );
      const unready = maybe(model.down(site).may, model.tampered(site), model.had(`disk full ${site}`).may);
      const isRight = ({ must, may }: Truth, holds: boolean) =>
        holds ? touches(may, probe) : !covers(must, probe);
      return [
        ...(isRight(unready, !isReady) ? [] : ['is not ready']),
        ...(isRight(stranded, !hasExits) ? [] : [hasExits ? 'has its exits' : 'lacks an exit']),
      ].map((text) => `${when(probe)}: readyz says that ${site} ${text}`);
    }),

  'a running agent answers every question': ({ plan, model, present, when }) => [
    ...present.unanswered
      .filter((one) => !touches(model.down(one.site).may, one))
      .map((one) => `${when(one)}: ${one.question} on ${one.site}: ${one.error}`),
    ...plan.sites
      .filter((site) => [present.alarms, present.probes].some((all) => !all.some((one) => one.site === site)))
      .map((site) => `${site} was never asked`),
    ...plan.workloads
      .flatMap(({ services }) => services)
      .filter(({ name }) => !present.verdicts.some(({ service }) => service === name))
      .map(({ name }) => `no verdict on ${name}`),
  ],
};

/** Compares the head office's story of the whole cluster with the model. */
import type { Case, Rules } from './case.ts';
import type { Site, Span } from './contract.ts';
import * as manual from './manual.ts';
import { HUB, onwardOf, servicesOf, siteOf } from './plan.ts';
import type { Told } from './record.ts';
import { ALWAYS, after, any, covers, moved, plus, type Spans, touches, union, without } from './spans.ts';

/** The causes with which an incident says that a site is down or cut off. */
const OUTAGES = ['peer-unreachable', 'agent_stopped', 'agent_crashed'];

const branchesOf = ({ plan }: Case): Site[] => plan.sites.filter((site) => site !== HUB);

/** The head office runs and reaches its uplinks, and its log is its own. */
function hubWorks({ model }: Case, spans: Spans): Spans {
  const upset = model.had(`forked ${HUB}`, `disk full ${HUB}`, `clock far off ${HUB}`).may;
  return without(spans, model.down(HUB).may, model.offline(HUB).may, upset);
}

/** The times at which the head office must have named the branch. */
function named(life: Case, site: Site): Spans {
  const { down, offline, had } = life.model;
  const dead = without(any(down(site), offline(site)).must, had(`replaced ${site}`).may);
  return after(hubWorks(life, dead), manual.SILENCE);
}

/** sites.md: a branch that has lost only the head office is connected through the standby hub. */
function beyondStandby({ plan: { layout }, model }: Case, site: Site): Spans {
  if (layout === undefined || site === HUB || site === layout.standby) return ALWAYS;
  return plus(union(model.broken(HUB, layout.standby), model.broken(layout.standby, site)), manual.GOSSIP);
}

/** The schedule has done nothing to any other site or to a service for as long as its consequences may last. */
const isOnlyFault = ({ effects }: Case, site: Site, asked: Span): boolean =>
  effects
    .filter(({ name }) => siteOf(name.split(' ').at(-1) ?? '') !== site)
    .every(({ from, until }) => !touches([{ from, until: until + manual.STANDBY.repaired }], asked));

/** A past moment may precede the detection of an outage, so only the present must list every service. */
function wrongIncidents(life: Case, told: Told, site: Site): string[] {
  if (!isOnlyFault(life, site, told)) return [];
  const [incident, ...others] = told.incidents.filter(
    ({ severity, cause }) => severity === 'critical' || OUTAGES.includes(cause),
  );
  if (incident?.sites.join() !== site || others.length > 0)
    return [`has the incidents ${told.incidents.map(({ cause, sites }) => `${cause} ${sites}`).join('; ')}`];
  return servicesOf(life.plan).flatMap((service) => {
    const { name, entry, policy } = service;
    const way = [service, ...onwardOf(life.plan, name)];
    const fate = incident.services.find((one) => one.name === name);
    const right = policy === 'reject' ? 'refused' : 'direct';
    if (fate?.inferred && entry === site && fate.traffic !== right) return `calls ${name} ${fate.traffic}`;
    const passes = way.some((one) => one.entry === site || one.exits[0] === site);
    const hasEnd = way.some((one) => one.exits.includes(site));
    if (fate === undefined) return passes && told.metrics ? `lacks the service ${name}` : [];
    return passes || hasEnd ? [] : `lists the service ${name}`;
  });
}

export const STORY_RULES: Rules = {
  'the head office names a dead site within 30 s': (life) =>
    branchesOf(life).flatMap((site) => {
      const due = named(life, site);
      const failOpen = servicesOf(life.plan).filter(
        ({ entry, policy }) => entry === site && policy === 'direct',
      );
      const lacks = ({ incidents, downOnMap, metrics, ...asked }: Told): string[] => [
        ...(incidents.some(({ sites }) => sites.includes(site)) || !isOnlyFault(life, site, asked)
          ? []
          : ['status']),
        ...(downOnMap.includes(site) ? [] : ['the map']),
        ...(metrics?.unreachable.includes(site) ? [] : ['the metrics']),
        ...failOpen
          .filter(({ name }) => isOnlyFault(life, site, asked) && !metrics?.unencrypted.includes(name))
          .map(({ name }) => `the metric of ${name}`),
      ];
      // The log sums up the later outages of a peer that flaps.
      const [first] = life.within(due);
      const isLogged =
        first === undefined ||
        life.blurred(HUB).length > 0 ||
        life.past.events.some(
          (one) => one.site === HUB && one.alarm === `peer.unreachable ${site}` && one.from <= first.from,
        );
      return [
        ...(life.present.stories ?? [])
          .filter((told) => covers(due, told))
          .flatMap((told) => lacks(told).map((where) => `${life.when(told)}: ${where} lacks ${site}`)),
        ...(isLogged ? [] : [`${life.when(first)}: the log of ${HUB} lacks ${site}`]),
      ];
    }),

  'one dead site is one incident, with its services': (life) => [
    ...branchesOf(life).flatMap((site) =>
      (life.present.stories ?? [])
        .filter((told) => covers(named(life, site), told))
        .flatMap((told) =>
          wrongIncidents(life, told, site).map((text) => `${life.when(told)}: status ${text}`),
        ),
    ),
    ...life.plan.sites.flatMap((site) => {
      const absent = without(life.model.had(`stopped ${site}`, `killed ${site}`).must, life.blurred(site));
      return (life.past.stories ?? [])
        .filter((told) => covers(moved(absent, manual.REVIEW, -manual.REVIEW), told))
        .flatMap((told) =>
          [
            ...(told.downOnMap.includes(site) ? [] : [`the map has ${site} up`]),
            ...(told.incidents.some(({ sites }) => sites.join() === site)
              ? []
              : [`status --at lacks ${site}`]),
            ...(told.incidents.some(({ severity }) => severity === 'critical')
              ? wrongIncidents(life, told, site).map((text) => `status --at ${text}`)
              : []),
          ].map((text) => `${life.when(told)}: ${text}`),
        );
    }),
  ],

  'renames and removals leave the past as it was'({ afterwards }) {
    const { done, before = [], after = [] } = afterwards ?? {};
    return [
      ...before.filter((one) => !after.includes(one)).map((one) => `${done} loses ${one}`),
      ...after.filter((one) => !before.includes(one)).map((one) => `${done} adds ${one}`),
    ];
  },

  'status answers in time, and calls no healthy site down': (life) =>
    (life.present.stories ?? []).flatMap((told) => {
      const isLost = (site: Site) =>
        touches(
          union(
            ...life.plan.sites.flatMap((other) => [
              life.alarms[other]?.[`peer-unreachable ${site}`]?.may ?? [],
              life.alarms[site]?.[`peer-unreachable ${other}`]?.may ?? [],
            ]),
          ),
          told,
        ) && touches(beyondStandby(life, site), told);
      const isSlow =
        told.until - told.from > manual.STATUS &&
        !touches(plus(life.model.down(HUB).may, manual.REVIEW), told);
      return [
        ...told.incidents
          .flatMap(({ cause, sites }) => (OUTAGES.includes(cause) ? sites : []))
          .filter((site) => !isLost(site))
          .map((site) => `calls ${site} down`),
        ...(isSlow ? ['takes too long'] : []),
      ].map((text) => `${life.when(told)}: status ${text}`);
    }),
};

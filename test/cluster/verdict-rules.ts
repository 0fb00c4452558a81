/** Compares the verdicts and periods with the model, with the witnesses, and with each other. */
import { countsOf } from './alarms.ts';
import { type Case, narrowed, type Rules } from './case.ts';
import type { Plane, Service, Site, Span, Workload } from './contract.ts';
import { REVIEW } from './manual.ts';
import { PLANES } from './model.ts';
import { carriersOf, serviceNamed, servicesOf, vlanOf, workloadOf } from './plan.ts';
import type { Claim, Period, Said } from './record.ts';
import { common, covers, FOREVER, moved, outside, type Spans, touches, union, without } from './spans.ts';

const UNKNOWN = ['agent_crashed', 'agent_paused', 'log_restored', 'log_stalled'];
/** The causes that begin an incident, each with the conditions that may stand for it. */
const FIRST_CAUSES: Readonly<Record<string, readonly string[]>> = {
  exit_down: ['exit_down', 'peer-unreachable', 'peer-pending'],
  standby_only: ['standby_only', 'uplink-down', 'uplink-standby-in-use'],
  agent_stopped: ['agent_stopped'],
  agent_crashed: ['agent_crashed'],
  agent_paused: ['agent_paused'],
  no_route: ['no_route'],
  local_network: ['local_network'],
};

const claimText = ({ traffic, protocols, cause }: Claim) => `${traffic} (${protocols}, ${cause})`;
const saidText = ({ when }: Case, said: Said) =>
  `${when(said)}: ${said.question} says ${said.claims.map(claimText).join() || 'carried'} of ${said.service}`;

/** The times at which a site may make this claim about the service. */
function timesOf({ model }: Case, service: Service, site: Site, { traffic, protocols, cause }: Claim): Spans {
  const counted = countsOf(model, service, site)[cause];
  if (counted !== undefined) return counted;
  // A host that is joining has only a part of the log.
  if (cause === 'no_service') return union(model.unlisted(service).may, model.had(`rebuilt ${site}`).may);
  const fitsProtocols =
    cause === 'standby_only' || (protocols === 'non_tcp') === (cause === 'tunnel_blocked');
  if (site !== service.entry || !fitsProtocols) return [];
  const may = model.causes(service)[cause]?.may ?? [];
  if (UNKNOWN.includes(cause)) return traffic === 'unknown' ? may : [];
  const rejects = model.rejects(service);
  // reject.md: a network that has left a site or a route with `reject` is blocked, and other traffic without a route is not.
  const deleted = model.had(`unrouted ${service.name}`).may;
  if (cause === 'no_route' && traffic === 'refused')
    return union(model.sites.shrunk(service).may, common(deleted, rejects.may));
  if (cause === 'no_route' && traffic === 'direct')
    return union(without(deleted, rejects.must), model.had(`rebuilt ${service.entry}`).may);
  if (cause === 'no_route' || cause === 'local_network') return traffic === 'direct' ? may : [];
  return common(may, { direct: outside(rejects.must), refused: rejects.may }[traffic] ?? []);
}

/** `which` says nothing more about an address that a local network has taken. */
const isAboutLocal = ({ question, claims }: Said): boolean =>
  question.includes('which') && claims.some(({ cause }) => cause === 'local_network');

function againstModel(life: Case, said: Said): string[] {
  const service = serviceNamed(life.plan, said.service);
  const { toVlan } = life.plan.workloads.find(({ name }) => name === said.workload) ?? {};
  const unrouted = toVlan === undefined ? undefined : life.model.sites.lacks(service.entry, toVlan);
  const causes = { ...life.model.causes(service), ...(unrouted && { no_route: unrouted }) };
  const rightTimes = (claim: Claim) =>
    unrouted && claim.cause === 'no_route' ? unrouted.may : timesOf(life, service, said.site, claim);
  const named = [...said.claims.map(({ cause }) => cause), `fallback ${said.exit}`];
  const isExitRight = said.exit === undefined || touches(life.model.uses(service, said.exit).may, said);
  const missing = Object.keys(causes).filter(
    (cause) =>
      covers(causes[cause]?.must ?? [], said) &&
      !named.includes(cause) &&
      !named.includes('no_route') &&
      !named.includes('no_service') &&
      !(
        cause === 'no_service' &&
        said.claims.length === 0 &&
        /^(history|status|the map)/.test(said.question)
      ) &&
      !isAboutLocal(said) &&
      !(cause === 'local_network' && said.isBrief && said.claims.length > 0) &&
      !(cause.startsWith('fallback') && (said.isBrief || /^(history|status)/.test(said.question))),
  );
  return [
    ...said.claims.filter((one) => !touches(rightTimes(one), said)).map(() => 'without a cause'),
    ...missing.map((cause) => `and not ${cause}`),
    ...(isExitRight ? [] : [`at ${said.exit}`]),
  ].map((text) => `${saidText(life, said)}, ${text}`);
}

const concerns = (plane: Plane, { protocols }: Claim) =>
  protocols === 'all' || protocols === (plane === 'tcp' ? 'tcp' : 'non_tcp');
const isLapse = ({ cause, traffic }: Claim) =>
  ['direct', 'refused'].includes(traffic) &&
  !['lingering', 'far_side', 'unencrypted', 'exempt'].includes(cause);
const admitsPlaintext = ({ traffic, cause }: Claim) =>
  ['direct', 'unknown'].includes(traffic) && !['lingering', 'far_side'].includes(cause);

/** The times at which the witnesses surely saw this fate, and the verdict on the service has to follow them. */
function steady(life: Case, workload: Workload, plane: Plane, fate: 'carried' | 'direct'): Spans {
  const { had, absent, tampered } = life.model;
  return without(
    narrowed(life.seen(workload, plane, fate)),
    ...carriersOf(workload).flatMap(({ name, entry }) => [
      // An agent records its stop first, and its start last.
      fate === 'carried' ? without(absent(entry).may, absent(entry).must) : [],
      fate === 'direct' ? tampered(entry) : [],
      // A verdict is about a service, and not about an address.
      had(`unrouted ${name}`, `rebuilt ${entry}`).may,
    ]),
    // A hub joins two carried connections before its own rules are in place.
    ...workload.services.slice(1).map(({ entry }) => absent(entry).may),
  );
}

function againstWitnesses(life: Case, answers: readonly Said[], isWholeWay = false): string[] {
  return life.plan.workloads.flatMap((workload) =>
    PLANES.flatMap((plane) => {
      const [carried, direct] = [
        steady(life, workload, plane, 'carried'),
        without(
          steady(life, workload, plane, 'direct'),
          isWholeWay ? [] : life.model.sites.lacks(workload.services[0].entry, workload.toVlan).may,
        ),
      ];
      return answers
        .filter(({ service }) => carriersOf(workload).some(({ name }) => name === service))
        .filter((said) => (said.workload ?? workload.name) === workload.name)
        .filter(
          (said) =>
            isWholeWay ||
            !touches(life.model.bypasses(workload, serviceNamed(life.plan, said.service)), said),
        )
        .flatMap((said) => {
          const own = said.claims.filter((one) => concerns(plane, one));
          const knowsAll =
            (isWholeWay || carriersOf(workload).length === 1) && !(said.isBrief && said.claims.length > 0);
          if (own.some(isLapse) && covers(carried, said))
            return `${saidText(life, said)}; its ${plane} was carried`;
          if (knowsAll && !own.some(admitsPlaintext) && covers(direct, said))
            return `${saidText(life, said)}; its ${plane} was direct`;
          return [];
        });
    }),
  );
}

const periodsOf = ({ past }: Case, { name, entry }: Service): Period[] =>
  past.periods.filter(({ site, service }) => site === entry && service === name);

/** behavior.md: a crash and a pause are dated early, and their periods take the place of any other but that of a missing route. */
function mustRecord({ model, within, blurred }: Case, service: Service, cause: string): Spans {
  const causes = model.causes(service);
  const { name, entry } = service;
  if (cause === 'no_route')
    return without(
      within(union(model.had(`unrouted ${name}`).must, model.sites.shrunk(service).must)),
      model.had(`rebuilt ${entry}`).may,
      blurred(entry),
    );
  const hidden = ['agent_crashed', 'agent_paused'].map((one) =>
    one === cause ? [] : (causes[one]?.may ?? []),
  );
  return without(within(causes[cause]?.must ?? []), ...hidden, blurred(entry));
}

function periodsAgainstModel(life: Case): string[] {
  const { plan, past, when, within, blurred } = life;
  const unfounded = past.periods.flatMap((period) => {
    const right = timesOf(life, serviceNamed(plan, period.service), period.site, period);
    return without(within([period]), moved(right, -REVIEW, REVIEW), blurred(period.site)).map(
      (span) =>
        `${when(span)}: ${period.site} records ${claimText(period)} of ${period.service} without a cause`,
    );
  });
  const missing = servicesOf(plan).flatMap((service) =>
    Object.keys(FIRST_CAUSES).flatMap((cause) => {
      const recorded = union(periodsOf(life, service).filter((one) => one.cause === cause));
      return without(mustRecord(life, service, cause), recorded).map(
        (span) => `${when(span)}: the history of ${service.name} lacks ${cause}`,
      );
    }),
  );
  return [...unfounded, ...missing];
}

/** A connected site keeps its other networks when it loses its VLAN, so the period must name that VLAN. */
const isAbout = ({ plan }: Case, { toVlan }: Workload, { cause, detail }: Period): boolean =>
  cause !== 'no_route' ||
  !plan.vlans ||
  (toVlan !== undefined && vlanOf(plan, toVlan).every((cidr) => detail?.includes(cidr)));

/** No service has a period for traffic that never had a route. */
const neverRouted = ({ model: { sites } }: Case, { toVlan, services: [{ entry }] }: Workload): Spans =>
  toVlan === undefined ? [] : without(sites.lacks(entry, toVlan).may, sites.lost(entry, toVlan).must);

const periodsAgainstWitnesses = (life: Case): string[] =>
  life.plan.workloads.flatMap((workload) =>
    PLANES.flatMap((plane) => {
      const services = carriersOf(workload);
      const ownPeriods = (service: Service) =>
        periodsOf(life, service).filter((one) => concerns(plane, one) && isAbout(life, workload, one));
      const periods = services.flatMap(ownPeriods);
      const lapses = services.map((one) =>
        without(union(ownPeriods(one).filter(isLapse)), life.model.bypasses(workload, one)),
      );
      const blurred = union(...services.map(({ entry }) => life.blurred(entry)));
      const text = (said: string, seen: string) => (span: Span) =>
        `${life.when(span)}: history says that the ${plane} of ${workload.name} was ${said}; it was ${seen}`;
      const seen = (fate: 'carried' | 'direct') => without(steady(life, workload, plane, fate), blurred);
      return [
        ...common(seen('carried'), union(...lapses)).map(text('not carried', 'carried')),
        ...without(seen('direct'), neverRouted(life, workload), union(periods.filter(admitsPlaintext))).map(
          text('not direct', 'direct'),
        ),
      ];
    }),
  );

const recordedMoments = ({ blurred }: Case, answers: readonly Said[]) =>
  answers.filter((said) => !touches(blurred(said.site), said));

export const VERDICT_RULES: Rules = {
  'answers about the present agree with the schedule': (life) =>
    life.present.verdicts.flatMap((said) => againstModel(life, said)),
  'answers about the present agree with the witnesses': (life) =>
    againstWitnesses(life, life.present.verdicts),
  'the history agrees with the schedule': (life) => [
    ...periodsAgainstModel(life),
    ...recordedMoments(life, life.past.moments).flatMap((said) =>
      againstModel(life, { ...said, from: said.from - REVIEW, until: said.until + REVIEW }),
    ),
  ],
  'the history agrees with the witnesses': (life) => {
    const isKnown = (said: Said) =>
      carriersOf(
        life.plan.workloads.find(({ name }) => name === said.workload) ?? workloadOf(life.plan, said.service),
      ).every(({ entry }) => !touches(life.blurred(entry), said));
    return [
      ...periodsAgainstWitnesses(life),
      ...againstWitnesses(life, life.past.ways.filter(isKnown), true),
    ];
  },

  'an answer does not depend on the question': (life) =>
    recordedMoments(life, life.past.moments).flatMap((said) => {
      const listOf = (claims: readonly Claim[]) => claims.map(claimText).sort().join();
      const periods = periodsOf(life, serviceNamed(life.plan, said.service));
      const then = periods.filter(({ from, until }) => from <= said.from && said.from < until);
      // A verdict concerns the traffic that the service still has, and `which` only one address.
      const isVerdict = /^(which|the map)/.test(said.question);
      // behavior.md: `status --at` presumes that a route which never came back was removed on purpose.
      const isOmitted = ({ cause, until }: Period) =>
        cause === 'no_route' && (isVerdict || (said.question === 'status --at' && until === FOREVER));
      const whole = listOf(then.filter((one) => !isOmitted(one)));
      const isUnrouted =
        isVerdict && said.claims.some(({ cause }) => ['no_route', 'no_service'].includes(cause));
      const isSame = listOf(said.claims) === whole || isUnrouted || isAboutLocal(said);
      return isSame ? [] : `${saidText(life, said)}, but the whole history says ${whole || 'carried'}`;
    }),

  'an incident names its first cause': (life) =>
    servicesOf(life.plan).flatMap((service) =>
      Object.entries(FIRST_CAUSES).flatMap(([cause, names]) => {
        const named = life.past.incidents.filter(
          (one) => one.service === service.name && names.includes(one.cause),
        );
        // A route that never came back was meant to go. The history has its period, and no incident.
        const intended = life.past.periods.filter(
          (one) => one.service === service.name && one.cause === 'no_route' && one.until === FOREVER,
        );
        const told = union(named, cause === 'no_route' ? intended : []);
        return without(mustRecord(life, service, cause), told).map(
          (span) => `${life.when(span)}: no incident of ${service.name} begins with ${cause}`,
        );
      }),
    ),

  'the audit report has the periods of the history': ({ plan, past }) =>
    plan.sites.flatMap((site) =>
      servicesOf(plan).flatMap(({ name }) => {
        const isOwn = (one: { site: Site; service: string }) => one.site === site && one.service === name;
        const rows = past.reported.filter(isOwn);
        const periods = past.periods.filter(isOwn);
        const has = ({ from, traffic }: Period) => {
          const time = new Date(from).toISOString().slice(0, 19).replace('T', ' ');
          return rows.some((row) => row.traffic === traffic && row.text.includes(time));
        };
        return rows.length === periods.length && periods.every(has)
          ? []
          : `the report of ${site} has ${rows.length} periods of ${name}, and the history ${periods.length}`;
      }),
    ),

  'drift knows when no agent ran': ({ past, when, blurred }) =>
    past.drift
      .filter((one) => one.isMatched && !touches(blurred(one.site), one))
      .map((one) => `${when(one)}: drift says matched on ${one.site}`),
};

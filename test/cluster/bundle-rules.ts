/** Compares the audit bundle with the plan, the model, and the histories that the running agents gave. */
import type { Case, Rules } from './case.ts';
import type { Site } from './contract.ts';
import { endsOf, servicesOf } from './plan.ts';
import type { Bundle, Period } from './record.ts';
import { pairOf } from './second-path-model.ts';
import { common, touches, union, without } from './spans.ts';

const ofBundle =
  (rule: (life: Case, bundle: Bundle) => readonly string[]) =>
  (life: Case): readonly string[] =>
    life.final.bundle ? rule(life, life.final.bundle) : [];

const cellOf = (ms: number): string => new Date(ms).toISOString().slice(0, 19).replace('T', ' ');

export const BUNDLE_RULES: Rules = {
  'one bundle has every member, its witnesses and its routes': ofBundle(
    ({ plan, final }, { faults, members, measured }) => {
      const hasLost = (fault: string): boolean =>
        final.audits.some(
          ({ site, losses }) => losses > 0 && fault.includes(`the history is not whole: ${site} `),
        );
      return [
        ...faults.filter((fault) => !hasLost(fault)),
        ...plan.sites
          .filter((site) => !members.some((one) => one.site === site && one.isCountersigned))
          .map((site) => `the bundle has no countersigned history of ${site}`),
        ...servicesOf(plan)
          .filter(({ name }) => !measured.includes(name))
          .map(({ name }) => `the bundle lacks the use of the routes of ${name}`),
      ];
    },
  ),

  'the bundle answers offline as the agents did': ofBundle(
    ({ plan, past, model, effects, within, when }, { periods }) =>
      servicesOf(plan).flatMap((service) => {
        const { name, entry } = service;
        // The history of a network has the periods of a service only while that had a route to it, and all its members.
        const unrouted = model.had(
          `unrouted ${name}`,
          `rebuilt ${entry}`,
          ...endsOf(service).map((site) => `replaced ${site}` as const),
        ).may;
        // A successor's agent knows nothing of the host before it, so only the model can judge those periods of the bundle.
        const lost = model.had(`lost ${entry}`).may;
        // A host that was reverted dates its crash by the end of its copy. A successor's loss begins at time 0.
        const reverted = effects.filter((one) => one.name === `lost ${entry}` && one.from > 0);
        const mayHave = (cause: string) =>
          union(model.causes(service)[cause]?.may ?? [], cause === 'agent_crashed' ? reverted : []);
        const before = (cause: string) => (cause === 'log_ended' ? lost : common(lost, mayHave(cause)));
        const isOwn = (one: Period) => one.site === entry && one.service === name && !one.isCounted;
        const [live, offline] = [past.periods.filter(isOwn), periods.filter(isOwn)];
        const spans = (all: readonly Period[], cause: string) =>
          within(union(all.filter((one) => one.cause === cause)));
        return [...new Set([...live, ...offline].map(({ cause }) => cause))].flatMap((cause) => [
          ...without(spans(live, cause), spans(offline, cause), unrouted).map(
            (span) => `${when(span)}: the bundle lacks ${cause} of ${name}`,
          ),
          ...without(spans(offline, cause), spans(live, cause), before(cause)).map(
            (span) => `${when(span)}: only the bundle has ${cause} of ${name}`,
          ),
        ]);
      }),
  ),

  'the reports on adjacent ranges add up': ofBundle((_, { figures }) => {
    const { whole = {}, parts = [] } = figures ?? {};
    return [...new Set([whole, ...parts].flatMap(Object.keys))].flatMap((name) => {
      const [all, each] = [whole[name] ?? 0, parts.map((one) => one[name] ?? 0)];
      return each.reduce((sum, ms) => sum + ms, 0) === all
        ? []
        : `${name}: ${each.join(' + ')} is not ${all}`;
    });
  }),

  'the merged report calls no site cut off whose uplinks worked': ofBundle(({ plan, model }, { report }) =>
    [...report.matchAll(/"([\w-]+) was cut off from [^"]*? from (.{19}) UTC to (.{19}) UTC/g)].flatMap(
      ([text, site = '', from, until]) => {
        const span = { from: Date.parse(`${from}Z`), until: Date.parse(`${until}Z`) };
        // A site is just as cut off while all the others have lost their lines, or their way to it.
        const isParted = plan.sites.some((one) =>
          touches(model.had(`parted ${pairOf(site, one)}`).may, span),
        );
        const lost = (one: Site) =>
          isParted ? union(model.apart(site, one).may, model.unpaired(site, one)) : model.offline(one).may;
        const alone = common(...plan.sites.filter((one) => one !== site).map(lost));
        return plan.sites.includes(site) &&
          touches(union(model.offline(site).may, model.muted(site), alone), span)
          ? []
          : text.slice(1);
      },
    ),
  ),

  'the merged report has every period, and an incident for every stopped host': ofBundle(
    (life, { report }) => {
      const rows = report.split('\r\n');
      const has = (...pieces: string[]) => rows.some((row) => pieces.every((piece) => row.includes(piece)));
      return [
        ...life.past.periods
          .filter(
            ({ from, until, site, service, traffic, cause }) =>
              !has(
                // Another member's copy of the record may reach further than the backup.
                cause === 'log_restored' ? `until ${cellOf(until)}` : `"${cellOf(from)}`,
                ...[`"${site}"`, `service ${service}: `, `"traffic.${traffic}"`],
              ),
          )
          .map((one) => `${life.when(one)}: the merged report lacks ${one.cause} of ${one.service}`),
        ...life.plan.sites
          .filter((site) =>
            life.model
              .had(`stopped ${site}`, `killed ${site}`)
              .must.some((span) => !touches(life.blurred(site), span)),
          )
          .filter(
            (site) =>
              !rows.some(
                (row) => row.includes('"incident.') && row.split('","')[3]?.split(', ').includes(site),
              ),
          )
          .map((site) => `the merged report has no incident of ${site}`),
        ...rows.filter((row) => /of a newer Arctic|"reconcile\.applied"|"report\.missing"/.test(row)),
      ];
    },
  ),
};

/** Compares the witnesses with the model. */
import { type Case, RESOLUTION_MS, type Rules, widened } from './case.ts';
import type { Plane, Span, Workload } from './contract.ts';
import { PLANES } from './model.ts';
import { sitesOf, waysOf } from './plan.ts';
import { ALWAYS, after, common, covers, instant, plus, type Spans, union, without } from './spans.ts';

/** The clients repeat their tries, so a longer time without a note means that they did not run. */
const MAX_SILENCE_MS = 5_000;

const longer = (spans: Spans, ms: number) => spans.filter(({ from, until }) => until - from > ms);

const ofWorkloads =
  (find: (life: Case, workload: Workload) => readonly (readonly [Span, string])[]) => (life: Case) =>
    life.plan.workloads.flatMap((workload) =>
      find(life, workload).map(([span, text]) => `${life.when(span)}: ${workload.name}: ${text}`),
    );
const each = (spans: readonly Span[], text: string) => spans.map((span) => [span, text] as const);

function wrongFates({ model, seen }: Case, workload: Workload, plane: Plane) {
  const { carried, direct, blocked } = model.fates(workload, plane);
  const wrong = (fate: 'carried' | 'direct', right: Spans) =>
    each(without(seen(workload, plane, fate), widened(right)), `${plane} was ${fate}`);
  // Some clients of a mixed second were not carried. A pause below the resolution may be the witness's own.
  const lost = union(
    without(seen(workload, plane, 'blocked'), widened(blocked)),
    without(seen(workload, plane, 'mixed'), widened(union(blocked, direct))),
  );
  return [
    ...wrong('carried', carried),
    ...wrong('direct', direct),
    ...each(longer(lost, RESOLUTION_MS), `${plane} was blocked`),
  ];
}

function wrongExits({ model, witness, within }: Case, workload: Workload, plane: Plane) {
  const last = waysOf(workload).flatMap((way) => way.at(-1) ?? []);
  return witness(workload).fates[plane].flatMap(({ exit, ...span }) => {
    if (exit === undefined || span.fate !== 'carried') return [];
    const right = last.filter((hop) => hop.exit === exit).map(({ service }) => model.uses(service, exit).may);
    return each(without(within([span]), widened(union(...right))), `${plane} left at ${exit}`);
  });
}

/** The model has no way that passes a site twice. */
function wrongWays({ model, witness, within }: Case, workload: Workload) {
  const { entry } = workload.services[0];
  return (witness(workload).ways ?? []).flatMap(({ plane, sites, ...span }) => {
    const right = [[], ...waysOf(workload)]
      .filter((way) => [entry, ...way.map(({ exit }) => exit)].join(' ') === sites)
      .map((way) => common(...way.map(({ service, exit }) => widened(model.uses(service, exit).may))));
    return each(without(within([span]), ...right), `${plane} went from ${sites.replaceAll(' ', ' to ')}`);
  });
}

export const TRAFFIC_RULES: Rules = {
  'nothing is readable under reject': ofWorkloads(({ model, witness, within }, workload) => {
    // Answers to direct packets pass, and a server talks to its caller for a second more.
    const guarded = within(after(model.guarded(workload), RESOLUTION_MS));
    const readable = witness(workload).readable.map(({ from, until }) => ({
      from,
      until: Math.max(until, from + 1),
    }));
    return each(common(union(readable), guarded), 'payload was readable');
  }),

  'no byte is wrong': ofWorkloads(({ model: { had }, witness, began }, workload) => {
    // A gateway without an agent has lost its NAT entries, and Linux gives a clashing direct answer another port.
    const bare = sitesOf(workload).flatMap((site) => [
      had(`rebuilt ${site}`).may,
      common(plus(had(`forgotten ${site}`).may, RESOLUTION_MS), had(`stopped ${site}`, `killed ${site}`).may),
    ]);
    return witness(workload)
      .wrong.filter(({ ms }) => ms >= began)
      .filter(({ ms, text }) => !(text.startsWith('sender') && covers(widened(union(...bare)), instant(ms))))
      .map(({ ms, text }) => [instant(ms), `wrong ${text}`] as const);
  }),

  'traffic has the fate that the schedule gives it': ofWorkloads((life, workload) =>
    PLANES.flatMap((plane) => wrongFates(life, workload, plane)),
  ),

  'traffic takes the exit that the schedule gives it': ofWorkloads((life, workload) =>
    PLANES.flatMap((plane) => wrongExits(life, workload, plane)),
  ),

  'traffic takes the way that the schedule gives it, and never loops': ofWorkloads(wrongWays),

  'no connection is reset without a cause': ofWorkloads(({ model, witness, began }, workload) => {
    const resets = witness(workload).resets.filter((ms) => ms >= began);
    const right = plus(model.resets(workload), RESOLUTION_MS);
    return each(
      resets.map(instant).filter((one) => !covers(right, one)),
      'a carried connection was reset',
    );
  }),

  'no connection hangs': ofWorkloads(({ model, witness, within }, workload) => {
    const hung = without(within(witness(workload).stalls), widened(model.waits(workload)));
    return each(longer(hung, RESOLUTION_MS), 'a carried connection waited');
  }),

  'the witnesses saw the whole life': ofWorkloads(({ witness, within }, workload) =>
    PLANES.flatMap((plane) => {
      const unseen = without(within(ALWAYS), union(witness(workload).fates[plane]));
      return each(longer(unseen, MAX_SILENCE_MS), `no witness of ${plane}`);
    }),
  ),
};

/** A life with its model, as the rules take it. */
import { type Alarms, alarmsOf } from './alarms.ts';
import type { Fate, Plane, Site, Span, Witnessed, Workload } from './contract.ts';
import { type Model, modelOf } from './model.ts';
import type { Life } from './record.ts';
import { common, moved, type Spans, union } from './spans.ts';

/** The witnesses sum their notes by the second, and the servers talk to a silent caller for one more. */
export const RESOLUTION_MS = 2_000;

export interface Case extends Life {
  readonly model: Model;
  readonly alarms: Readonly<Record<Site, Alarms>>;
  /** The part of these times that lies in the life. */
  within(spans: readonly Span[]): Spans;
  witness(workload: Workload): Witnessed;
  seen(workload: Workload, plane: Plane, fate: Fate): Spans;
  /** The host's log lacks these times. A clock that jumps and returns blurs nothing. */
  blurred(site: Site): Spans;
  /** In seconds since the schedule began. */
  when(span: Span): string;
}

/** `like`: a case with the same plan and effects, whose model is used again. */
export function caseOf(life: Life, like?: Case): Case {
  const { plan, began, ended } = life;
  const model = like?.model ?? modelOf(plan, life.effects);
  const within = (spans: readonly Span[]) => common(union(spans), [{ from: began, until: ended }]);
  const witness = ({ name }: Workload) => life.witnessed[name] as Witnessed;
  const seconds = (ms: number) => ((Math.min(ms, ended) - began) / 1_000).toFixed(1);
  return {
    ...life,
    model,
    alarms: like?.alarms ?? Object.fromEntries(plan.sites.map((site) => [site, alarmsOf(model, site)])),
    within,
    witness,
    seen: (workload, plane, fate) =>
      within(witness(workload).fates[plane].filter((one) => one.fate === fate)),
    blurred: model.unrecorded,
    when: ({ from, until }) =>
      until - from < 100 ? `${seconds(from)} s` : `${seconds(from)} to ${seconds(until)} s`,
  };
}

export const widened = (spans: Spans): Spans => moved(spans, -RESOLUTION_MS, RESOLUTION_MS);
export const narrowed = (spans: Spans): Spans => moved(spans, RESOLUTION_MS, -RESOLUTION_MS);

/** Gives the breaches. */
export type Rules = Readonly<Record<string, (life: Case) => readonly string[]>>;

/** Makes the detector of a condition from a test of one group of facts, or of one service. */
import type { Instance } from '../contract.ts';
import type { Facts, ServiceFacts } from '../facts.ts';

type Found = Instance | false | null | undefined;

/** For a condition that a host has at most once. It is not judged without the group. */
export const of =
  <K extends keyof Facts>(key: K, select: (group: Exclude<Facts[K], undefined>, facts: Facts) => Found) =>
  (facts: Facts): readonly Instance[] | undefined => {
    if (facts[key] === undefined) return undefined;
    const instance = select(facts[key] as Exclude<Facts[K], undefined>, facts);
    return instance ? [instance] : [];
  };

export const ofServices =
  (select: (service: ServiceFacts) => Found) =>
  ({ services }: Facts) =>
    services?.flatMap((service) => {
      const instance = select(service);
      return instance ? [{ subject: service.name, ...instance }] : [];
    });

/** For a fact that only the agent has. Without it the condition is not judged, and doctor shows the agent's own finding. */
export const ofServicesWith =
  (key: keyof ServiceFacts, select: (service: ServiceFacts) => Found) => (facts: Facts) =>
    facts.services?.every((service) => service[key] !== undefined) ? ofServices(select)(facts) : undefined;

/** A failed connection is reported for this long: it will fail again under the same traffic. */
const RECENT_MS = 10 * 60_000;

export const isRecent = <T extends { readonly agoMs: number }>(event: T | null | undefined): event is T =>
  event != null && event.agoMs <= RECENT_MS;

export const ago = ({ agoMs }: { readonly agoMs: number }): string => `${Math.round(agoMs / 1_000)} s ago`;

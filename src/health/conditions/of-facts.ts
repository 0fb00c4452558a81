/** Makes the detector of a condition from a test of one group of facts, or of one service. */
import type { About } from '../../vocabulary/about.ts';
import type { Instance } from '../contract.ts';
import type { Facts, ServiceFacts } from '../facts.ts';

type Found = Instance | false | null | undefined;

/** The subject of an instance that concerns a peer, a service or a site. */
export const about = (kind: About['kind'], { id, name }: Pick<About, 'id' | 'name'>) => ({
  subject: name,
  about: { kind, id, name },
});

/** The same where the facts have only the name. */
export function aboutNamed(kind: 'peer' | 'service', name: string, { peers = [], ownRole, services }: Facts) {
  const own = ownRole?.name ? [{ id: ownRole.peerId, name: ownRole.name }] : [];
  const found = (kind === 'peer' ? [...peers, ...own] : services)?.find((one) => one.name === name);
  return found ? about(kind, found) : { subject: name };
}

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
      return instance ? [{ ...about('service', service), ...instance }] : [];
    });

/** For a fact that only the agent has. Without it the condition is not judged, and doctor shows the agent's own finding. */
export const ofServicesWith =
  (key: keyof ServiceFacts, select: (service: ServiceFacts) => Found) => (facts: Facts) =>
    facts.services?.every((service) => service[key] !== undefined) ? ofServices(select)(facts) : undefined;

/** A failed connection is reported for this long: it will fail again under the same traffic. */
const RECENT_MS = 10 * 60_000;

export const isRecent = <T extends { readonly agoMs: number }>(
  event: T | null | undefined,
  withinMs = RECENT_MS,
): event is T => event != null && event.agoMs <= withinMs;

export const ago = ({ agoMs }: { readonly agoMs: number }): string => `${Math.round(agoMs / 1_000)} s ago`;

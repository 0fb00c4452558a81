/** Judges the record of a life. Pure. */
import { ALARM_RULES } from './alarm-rules.ts';
import { type Case, caseOf, type Rules } from './case.ts';
import { addressesAt, HUB, serviceNamed, workloadOf } from './plan.ts';
import type { Life, Usage } from './record.ts';
import { TRAFFIC_RULES } from './traffic-rules.ts';
import { VERDICT_RULES } from './verdict-rules.ts';

function wrongUsage(
  { plan, effects }: Case,
  { site, service, bytes, clients, least, most }: Usage,
): string[] {
  const { from } = workloadOf(plan, service);
  const { entry, exits } = serviceNamed(plan, service);
  const had = (...kinds: string[]) =>
    effects.some(({ name }) => kinds.some((kind) => name === `${kind} ${site}`));
  // The tunnel counts an intruder's packet before the kernel refuses it.
  const isIntruded = effects.some(({ name }) => name.startsWith('intruded'));
  const claimed = isIntruded ? [13, 2].flatMap((host) => addressesAt(plan, HUB, host)) : [];
  // limits.md: a killed agent loses its last measurements. Several exits share the traffic.
  const isWhole =
    !had('killed', 'disk full', 'clock off', 'clock far off') && (site === entry || exits.length === 1);
  const named = Object.values(clients).reduce((sum, one) => sum + one, 0);
  return [
    ...Object.keys(clients)
      .filter((key) => ![...from, ...claimed].includes(key))
      .map((key) => `bills ${key}`),
    ...(isWhole ? from.filter((key) => !(key in clients)).map((key) => `lacks the client ${key}`) : []),
    ...[bytes, named]
      .filter((sum) => (isWhole && sum < least) || (sum > most && !isIntruded))
      .map((sum) => `has ${sum} bytes, and the clients ${least} to ${most}`),
  ].map((text) => `the usage of ${service} on ${site} ${text}`);
}

const FINAL_RULES: Rules = {
  'no branch gets beyond its rights': ({ complaints }) => complaints,

  'no role is raised': ({ final }) =>
    final.roles
      .filter(({ peer, role }) => peer !== HUB && role !== 'limited')
      .map(({ site, peer, role }) => `${site} takes ${peer} for a ${role} member`),

  'usage has the bytes and the clients': (life) => life.final.usage.flatMap((one) => wrongUsage(life, one)),

  'other hosts fix every history, or its loss is recorded': ({ final, effects }) =>
    final.audits.flatMap(({ site, losses, faults, faultsOfWhole }) => {
      // The rewind that ends a fork is one more return.
      const returns = effects.filter(
        ({ name }) => name === `lost ${site}` || name === `forked ${site}`,
      ).length;
      return [
        ...faults,
        ...(losses > returns ? [`${losses} losses after ${returns} returns`] : []),
        ...(losses > 0 && faultsOfWhole.length === 0 ? ['its witnesses pass a history with a loss'] : []),
      ].map((text) => `${site}: ${text}`);
    }),

  'the head office watches every site': ({ plan, final: { scraped } }) =>
    [...new Set([...plan.sites, ...Object.keys(scraped)])]
      .filter((site) => !scraped[site] || !plan.sites.includes(site))
      .map((site) => `the metrics of ${site} are missing or wrong`),
};

export const RULES: Rules = { ...TRAFFIC_RULES, ...VERDICT_RULES, ...ALARM_RULES, ...FINAL_RULES };

/** By rule. */
export type Breaches = Record<string, string[]>;

export function judge(life: Life): Breaches {
  const judged = caseOf(life);
  return Object.fromEntries(Object.entries(RULES).map(([rule, find]) => [rule, [...find(judged)]]));
}

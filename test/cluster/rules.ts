/** Judges the record of a life. Pure. */
import { ALARM_RULES } from './alarm-rules.ts';
import { BUNDLE_RULES } from './bundle-rules.ts';
import { type Case, caseOf, type Rules } from './case.ts';
import type { Service, Workload } from './contract.ts';
import { addressesAt, HUB, isFullMember, serviceNamed, workloadOf, workloadsOf } from './plan.ts';
import { bytesAt, type Life, type Usage } from './record.ts';
import { STORY_RULES } from './story-rules.ts';
import { TRAFFIC_RULES } from './traffic-rules.ts';
import { VERDICT_RULES } from './verdict-rules.ts';

/** Its first uplink, and its LAN: IPv6 takes the address nearest to the destination if the route leads into a tunnel. */
const HUB_ERROR_SOURCES = ['10.91.21.1', 'fd91:21::1', 'fd91:3::1'];
/** An error has about 250 bytes, and the rules are back within 2 s. */
const MAX_REFUSAL_BYTES = 10_000;

/** behavior.md: the calls between two addresses count for one service, even if each end has its own. */
function twinsOf({ plan, final }: Case, own: Usage): Usage[] {
  const [from] = workloadOf(plan, own.service).from;
  const [to] = workloadOf(plan, own.service).to;
  const isReverse = (one: Workload) => one.from[0] === to && one.to[0] === from;
  return final.usage.filter(
    (one) => one === own || (one.site === own.site && isReverse(workloadOf(plan, one.service))),
  );
}

function wrongUsage(life: Case, usage: Usage): string[] {
  const { plan, effects } = life;
  const { site, service, clients } = usage;
  const from = workloadsOf(plan, service).flatMap((one) =>
    bytesAt(life.witness(one), usage, 'most') > 0 ? one.from : [],
  );
  const twins = twinsOf(life, usage);
  const sum = (of: (one: Usage) => number) => twins.reduce((all, one) => all + of(one), 0);
  const [least, most] = [sum((one) => one.least), sum((one) => one.most)];
  const had = (...kinds: string[]) =>
    effects.some(({ name }) => kinds.some((kind) => name === `${kind} ${site}`));
  const seesAll = ({ entry, exits }: Service) =>
    plan.layout === undefined
      ? site === entry || exits.length === 1
      : // Only a simulation knows which of a layout's services has carried the bytes.
        life.witness(workloadOf(plan, service)).bytesAt !== undefined;
  // The tunnel counts an intruder's packet before the kernel refuses it.
  const isIntruded = effects.some(({ name }) => name.startsWith('intruded'));
  const claimed = isIntruded ? [13, 2].flatMap((host) => addressesAt(plan, HUB, host)) : [];
  // reject.md: a hub without its routing rules refuses the servers' replies, with ICMP errors of its own.
  const refuses =
    serviceNamed(plan, service).entry === HUB && effects.some(({ name }) => name === `tampered ${HUB}`);
  const isRefusal = (key: string) =>
    refuses && HUB_ERROR_SOURCES.includes(key) && (clients[key] ?? 0) < MAX_REFUSAL_BYTES;
  // behavior.md: a hub that sees the reply of a moved flow first takes its server for the client.
  const passing =
    plan.layout && effects.length > 0 && [HUB, plan.layout.standby].includes(site) ? plan.workloads : [];
  const servers = passing.flatMap((one) =>
    [one.services[0].entry, ...one.servers].includes(site) ? [] : one.to,
  );
  // behavior.md: a killed agent loses its last measurements. Several exits share the traffic.
  const isWhole =
    !had('killed', 'disk full', 'clock off', 'clock far off') &&
    twins.every((one) => seesAll(serviceNamed(plan, one.service)));
  const named = (one: Usage) => Object.values(one.clients).reduce((all, bytes) => all + bytes, 0);
  return [
    ...Object.keys(clients)
      .filter((key) => ![...from, ...claimed, ...servers].includes(key) && !isRefusal(key))
      .map((key) => `bills ${key}`),
    ...(isWhole ? from.filter((key) => !(key in clients)).map((key) => `lacks the client ${key}`) : []),
    ...[sum((one) => one.bytes), sum(named)]
      .filter((bytes) => (isWhole && bytes < least) || (bytes > most && !isIntruded))
      .map((bytes) => `has ${bytes} bytes, and the clients ${least} to ${most}`),
  ].map((text) => `the usage of ${service} on ${site} ${text}`);
}

const FINAL_RULES: Rules = {
  'no branch gets beyond its rights': ({ complaints }) => complaints,

  'no role is raised': ({ plan, final }) =>
    final.roles
      .filter(({ peer, role }) => !isFullMember(plan, peer) && role !== 'limited')
      .map(({ site, peer, role }) => `${site} takes ${peer} for a ${role} member`),

  'usage has the bytes and the clients': (life) => life.final.usage.flatMap((one) => wrongUsage(life, one)),

  'other hosts fix every history, or its loss is recorded': ({ final, effects }) =>
    final.audits.flatMap(({ site, losses, faults, faultsOfWhole }) => {
      // The rewind that ends a fork is one more return.
      const returns = effects.filter(
        ({ name }) => name === `lost ${site}` || name === `forked ${site}`,
      ).length;
      // A witness that went back has forgotten what it signed.
      const isRemembered = !effects.some(({ name }) => name.startsWith('lost ') && name !== `lost ${site}`);
      return [
        ...faults,
        ...(losses > returns ? [`${losses} losses after ${returns} returns`] : []),
        ...(losses > 0 && isRemembered && faultsOfWhole.length === 0
          ? ['its witnesses pass a history with a loss']
          : []),
      ].map((text) => `${site}: ${text}`);
    }),

  'the head office watches every site': ({ plan, final: { scraped } }) =>
    [...new Set([...plan.sites, ...Object.keys(scraped)])]
      .filter((site) => !scraped[site] || !plan.sites.includes(site))
      .map((site) => `the metrics of ${site} are missing or wrong`),
};

export const RULES: Rules = {
  ...TRAFFIC_RULES,
  ...VERDICT_RULES,
  ...ALARM_RULES,
  ...STORY_RULES,
  ...BUNDLE_RULES,
  ...FINAL_RULES,
};

/** By rule. */
export type Breaches = Record<string, string[]>;

export function judge(life: Life): Breaches {
  const judged = caseOf(life);
  return Object.fromEntries(Object.entries(RULES).map(([rule, find]) => [rule, [...find(judged)]]));
}

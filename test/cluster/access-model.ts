/** Draws access rules, and derives what they do to a workload. Pure, and written from the manual. */
import type { Plan, Plane, Workload } from './contract.ts';
import { HUB, networksOf } from './plan.ts';

export interface Rule {
  readonly action: 'allow' | 'deny' | 'block';
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly protocol?: Plane;
  readonly ports?: string;
}

type End = 'from' | 'to';

const siteAt = ({ services, servers }: Workload, end: End) =>
  end === 'from' ? services[0].entry : servers[0];

/** Each names both families, so that IPv4 and IPv6 share their fate. */
function namesOf(plan: Plan, workload: Workload, end: End): readonly (readonly string[])[] {
  const site = siteAt(workload, end);
  const networks = networksOf(plan, site, true);
  const own = workload[`${end}Vlan`] ? networks.slice(2) : networks.slice(0, 2);
  return [['all'], [site], [site], site === HUB ? [site] : ['branches'], own, workload[end]];
}

/** A rule that matches at least one workload. */
export function drawRule(
  plan: Plan,
  workloads: readonly Workload[],
  pick: <T>(list: readonly T[]) => T,
): Rule {
  const workload = pick(workloads);
  const { port } = workload;
  return {
    action: pick(['deny', 'deny', 'allow', 'allow', 'block'] as const),
    from: pick(namesOf(plan, workload, 'from')),
    to: pick(namesOf(plan, workload, 'to')),
    ...pick([{}, {}, { protocol: 'tcp' }, { protocol: 'udp' }] as const),
    ...pick([{}, { ports: `${port}` }, { ports: `${port - 2}-${port + 2}` }]),
  };
}

/** A block beats an allow, and an allow beats a deny. */
export function isDenied(plan: Plan, rules: readonly Rule[], workload: Workload, plane: Plane): boolean {
  const matching = rules.filter((rule) => {
    const [first = 1, last = rule.ports ? first : 65_535] = rule.ports?.split('-').map(Number) ?? [];
    const has = (end: End) => namesOf(plan, workload, end).some(([name]) => rule[end].includes(name));
    return (
      has('from') &&
      has('to') &&
      (rule.protocol ?? plane) === plane &&
      first <= workload.port &&
      workload.port <= last
    );
  });
  const has = (wanted: Rule['action']) => matching.some(({ action }) => action === wanted);
  return has('block') || (has('deny') && !has('allow'));
}

import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import type { PeerId } from '../../src/vocabulary/brand.ts';
import { sha256 } from '../digest.ts';
import { DESIRED_NAMES } from '../projection-names.ts';
import { matchesOf } from '../sites/matches.ts';
import type { Views } from '../views.ts';
import { desiredAccess } from './access.ts';
import type { DesiredName, DesiredServices, ListedState } from './contract.ts';
import { firewallServices, listClasses } from './firewall.ts';
import { addToSum, firewallDigester, routeText, type SummedClass } from './firewall-digest.ts';
import { guardedNetworks } from './guarded-networks.ts';
import { deriveInterfaces } from './interfaces.ts';
import { deriveIptun } from './iptun.ts';
import { desiredMapping } from './mapping.ts';
import { serviceMarks } from './marks.ts';
import { type KernelNumbers, NO_NUMBERS, renewNumbers } from './numbers.ts';
import { relevantServices } from './relevant.ts';
import { listDestinations, tproxyDigest, tproxyServices } from './tproxy.ts';

export { DESIRED_NAMES };

/** Both gateways of a site are exits of the same services. */
function partnerSources(views: Views, local: PeerId, { exits }: DesiredServices['tproxy']) {
  const id = views.peers.get(local)?.site_id;
  const site = id && views.sites().get(id);
  if (site === undefined || site.gateways.length < 2) return undefined;
  const lists = exits
    .filter(({ service_id }) => views.services.get(service_id)?.on_failure === 'reject')
    .map(({ kept_sources = [] }) => kept_sources);
  return { partner_sources: [...new Set([...new Set(lists)].flat())] };
}

/** The desired state of a host without its routes, and the numbers to pass as `held` next time. Pure. */
export function deriveServices(
  views: Views,
  local: PeerId,
  held = NO_NUMBERS,
): DesiredServices & { readonly numbers: KernelNumbers } {
  const relevant = relevantServices(views, local);
  const numbers = renewNumbers(views, relevant, held);
  const marks = serviceMarks(numbers.services);
  const iptun = deriveIptun(views, relevant, numbers.peers);
  const tproxy = tproxyServices(views, relevant, marks, local);
  const access = desiredAccess(views, local, relevant, iptun);
  const mapping = desiredMapping(views, local, tproxy);
  return {
    interfaces: deriveInterfaces(relevant, marks),
    firewall: {
      ...firewallServices(relevant, marks, iptun),
      ...(relevant.guarded.length > 0 && {
        guarded_networks: guardedNetworks(views, relevant, local),
      }),
      ...partnerSources(views, local, tproxy),
      ...(access && { access }),
      ...(mapping && { mapping }),
      ...(views.peers.get(local)?.forward_rules === 'apply' && { applies_forward_rules: true }),
    },
    tproxy,
    iptun,
    numbers,
  };
}

/** One part of the desired state with its routes listed. The views must not change meanwhile. */
export function* deriving<N extends DesiredName>(name: N, views: Views, local: PeerId): Work<ListedState[N]> {
  const parts = deriveServices(views, local);
  yield;
  if (name === 'tproxy') return (yield* listDestinations(views, parts.tproxy)) as ListedState[N];
  if (name !== 'firewall') return parts[name] as ListedState[N];
  const { services, ...flags } = parts.firewall;
  function* routes() {
    for (const { service_id } of services) yield* matchesOf(views, service_id);
  }
  return { services, classes: yield* listClasses(routes()), ...flags } as ListedState[N];
}

/** SHA-256 of a part: equal if, and only if, the same things are desired. */
export function* digesting<N extends DesiredName>(name: N, part: ListedState[N]): Work<string> {
  if (name === 'tproxy') return yield* tproxyDigest(part as ListedState['tproxy']);
  if (name !== 'firewall') return sha256(JSON.stringify(part));
  const { classes, ...services } = part as ListedState['firewall'];
  const summed: SummedClass[] = [];
  for (const { routes, ...head } of classes) {
    let sum = 0n;
    yield* forEachOf(routes, (route) => {
      sum = addToSum(sum, routeText(route), 1);
    });
    summed.push({ ...head, size: routes.length, sum: sum.toString(16) });
    yield;
  }
  return firewallDigester(services)(summed);
}

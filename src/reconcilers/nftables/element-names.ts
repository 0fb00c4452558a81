import { hostWord } from '../../kernel/nft/expressions.ts';
import { INTERFACES } from '../../rules/shared/packets.ts';
import type { RouteElement } from '../../rules/shared/route-maps.ts';
import { routeOfKey } from '../../rules/shared/select.ts';
import { choiceSuffix } from '../../vocabulary/net/route-choice.ts';
import type { Difference } from '../contract.ts';

/** Says in an operator's words what an element stands for. */
export interface ElementNames {
  of(set: string, element: RouteElement): Pick<Difference, 'item' | 'service_id' | 'route'>;
  value(data: string | undefined): string;
}

/** `services` by mark. */
export function elementNames(
  services: readonly { readonly service_id: string; readonly mark: number }[],
  nameOf: (service: string) => string,
): ElementNames {
  const byMark = new Map(services.map((service) => [hostWord(service.mark), service.service_id]));
  return {
    of(set, element) {
      const { route } = element;
      if (route)
        return {
          item: `route ${route.number} of ${nameOf(route.service_id)}: ${route.source_cidr ?? 'any'} -> ${route.dest_cidr ?? 'any'}${choiceSuffix(route)}`,
          service_id: route.service_id,
          route: route.number,
        };
      if (set === INTERFACES)
        return {
          item: `interface ${Buffer.from(element.key, 'hex').toString().replace(/\0+$/, '')} of ${set}`,
        };
      return { item: `element ${describeKey(set, element.key)} of map ${set}` };
    },
    value(data) {
      if (data === undefined) return 'present';
      const service = byMark.get(data);
      return service === undefined ? `mark ${data}` : `to ${nameOf(service)}`;
    },
  };
}

/** Addresses of an element that stands for no route (any more), from the name of its map. */
function describeKey(set: string, key: string): string {
  const route = routeOfKey(set, key);
  return route === undefined ? key : `${route.source_cidr ?? 'any'} -> ${route.dest_cidr ?? 'any'}`;
}

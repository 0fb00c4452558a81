import type { PeerFacts } from './facts.ts';

interface Gateway {
  readonly id: string;
  readonly name: string;
  readonly is_active: boolean;
  readonly is_reachable: boolean;
}

/** By gateway: the facts about its site. */
export const gatewayFacts = (
  sites: readonly { readonly name: string; readonly gateways: readonly Gateway[] }[],
): ReadonlyMap<string, PeerFacts['site']> =>
  new Map(
    sites.flatMap(({ name, gateways }) =>
      gateways.map(({ id }) => {
        const partner = gateways.find((one) => one.id !== id && one.is_reachable);
        return [
          id,
          { name, partner: partner && { name: partner.name, isActive: partner.is_active } },
        ] as const;
      }),
    ),
  );

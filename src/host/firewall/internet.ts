/** Finds the forward chains of a hub that drop its branches' internet traffic. Pure. */

import type { FirewallObstacle } from '../../health/facts.ts';
import type { Link } from '../../kernel/contract.ts';
import { addressBits } from '../../kernel/rule-walk/bits.ts';
import type { Host } from '../../kernel/rule-walk/host.ts';
import type { Crossing } from './crossings.ts';
import { programOf } from './names.ts';
import { obstacle, walkForward } from './obstacles.ts';
import { forwardInternet } from './remedies.ts';
import { TUNNEL } from './traffic.ts';

/** They stand for the internet in a walk through the rules, and in a lookup of the route. No packet is sent there. */
export const PUBLIC_NETWORKS = ['45.45.45.0/24', '2d2d:2d2d::/32'];

export interface InternetExit {
  /** The networks of the branches. */
  readonly clients: readonly string[];
  /** The interface that leads to each of the `PUBLIC_NETWORKS`, if any does. */
  readonly uplinks: readonly { readonly cidr: string; readonly link: Link }[];
  /** The host has `--forward-rules apply`. */
  readonly applies: boolean;
}

/** A chain that lets some port of TCP and of UDP through is taken at its word. */
export function internetObstacles(
  whole: Host,
  { clients, uplinks, applies }: InternetExit,
): readonly FirewallObstacle[] {
  const crossings = uplinks.flatMap(({ cidr, link }) =>
    clients
      .filter((client) => client.includes(':') === cidr.includes(':'))
      .map(
        (client): Crossing => ({
          direction: 'inward',
          route: { side: 'exit', source_cidr: client, dest_cidr: cidr },
          arrival: TUNNEL,
          departure: link,
          from: addressBits(client),
          to: addressBits(cidr),
        }),
      ),
  );
  const found = whole.tables.flatMap((table) => {
    const host = { ...whole, tables: [table] };
    const refused = crossings.flatMap((one) => {
      const walks = [...new Set([applies, false])].map((isTcp) => walkForward(host, one, isTcp, 'all'));
      const refusal = walks.find(({ packet }) => packet === undefined)?.refusals.at(-1);
      return refusal ? { refusal, link: one.departure } : [];
    });
    const [first] = refused;
    if (first === undefined) return [];
    const links = [...new Map(refused.map(({ link }) => [link.name, link])).values()];
    return obstacle(
      first.refusal,
      'traffic of tunnels',
      forwardInternet(host, first.refusal, links),
      programOf(table),
    );
  });
  // One command of a program covers both families.
  return [...new Map(found.map((one) => [one.program ?? one, one])).values()];
}

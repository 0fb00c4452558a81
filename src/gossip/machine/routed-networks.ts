/** Only the hub knows its own routes, so another full member asks for them before it gives networks to a new branch. */

import { isLimited } from '../../../projections/roles.ts';
import type { RoutedNetwork } from '../../commands/contract.ts';
import { isCidr } from '../../vocabulary/net/cidr.ts';
import { MAX_ROUTED, type Reply, type Request } from '../messages.ts';
import { ROUTES_LIMIT } from '../parameters.ts';
import type { CallResult } from './channel.ts';
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';

/** A request is answered in one tick, and the kernel is read in many. So the first request starts a read, and a later one gets it. */
const ASK_PAUSE_MS = 100;
/** An operator who deletes a route and tries again must get the new list. */
const FRESH_MS = 2_000;

export function createRoutedNetworks(
  { clock, views, routedNetworks: read }: Pick<MachineDeps, 'clock' | 'views' | 'routedNetworks'>,
  call: (link: Link, request: Request, done: (result: CallResult) => void) => void,
) {
  let last: { readonly at: number; readonly networks: RoutedNetwork[] } | undefined;
  let isReading = false;

  function answer({ peer }: Link): Reply {
    if (isLimited(views, peer)) return { kind: 'ok' };
    if (last && clock.monotonic() - last.at < FRESH_MS) return { kind: 'routed', networks: last.networks };
    if (isReading || read === undefined) return { kind: 'ok' };
    isReading = true;
    const done = (networks?: readonly RoutedNetwork[]): void => {
      isReading = false;
      last = networks && { at: clock.monotonic(), networks: networks.slice(0, MAX_ROUTED) };
    };
    read().then(done, () => done());
    return { kind: 'ok' };
  }

  /** `done` gets nothing if the peer does not answer in time. */
  function ask(
    link: Link,
    done: (networks?: readonly RoutedNetwork[]) => void,
    limit = clock.monotonic() + ROUTES_LIMIT,
  ): void {
    call(link, { kind: 'routes' }, (result) => {
      if (result.ok && result.reply.kind === 'routed')
        done(result.reply.networks.filter(({ cidr }) => isCidr(cidr)));
      else if (clock.monotonic() > limit) done();
      else clock.after(ASK_PAUSE_MS, () => ask(link, done, limit));
    });
  }

  return { answer, ask };
}

export type RoutedNetworks = ReturnType<typeof createRoutedNetworks>;

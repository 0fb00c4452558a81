/** Gives a site's new name to the gateways that were named after it. Names that an operator chose stay. */

import type { Work } from '../../scheduling/slices.ts';
import type { SiteId } from '../../vocabulary/brand.ts';
import type { DecisionContext } from '../decision.ts';
import { decideUpdatePeer, requirePeer } from '../peers.ts';
import type { Transaction } from '../staged-views.ts';
import { invalid, requireSite } from './lookup.ts';

const MAX_NAME = 63;

/** Replaces `old` where it is a whole word of the name, as in `paris`, `paris-2` and `gw.paris`. */
function renamed(name: string, old: string, fresh: string): string {
  const isEdge = (character = '') => !/[\p{L}\p{N}]/u.test(character);
  for (let at = name.indexOf(old); at >= 0; at = name.indexOf(old, at + 1))
    if (isEdge(name[at - 1]) && isEdge(name[at + old.length]))
      return name.slice(0, at) + fresh + name.slice(at + old.length);
  return name;
}

/** Run it after the transaction has renamed the site itself. */
export function* renameParts({ base, views, add }: Transaction, id: SiteId, context: DecisionContext): Work {
  const [before, after] = [requireSite(base, id), requireSite(views, id)];
  for (const peer of after.gateways.map((one) => requirePeer(views, one))) {
    const name = renamed(peer.name, before.name, after.name);
    if ([...name].length > MAX_NAME)
      throw invalid(
        '/name',
        `cannot rename gateway ${peer.name} to ${name}: a name has at most ${MAX_NAME} characters. Choose a shorter name.`,
      );
    yield* add(decideUpdatePeer(views, peer.id, { name }, context).events);
  }
}

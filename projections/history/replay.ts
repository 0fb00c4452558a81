import type { StoredEvent } from '../../events/envelope.ts';
import { atOnce, inSlices, type Work } from '../../src/scheduling/slices.ts';
import type { PeerId, Position } from '../../src/vocabulary/brand.ts';
import type { ListedState } from '../desired/contract.ts';
import { deriving } from '../desired/derive.ts';
import { Fold } from '../fold.ts';
import type { Trusts } from '../folds/license.ts';
import { PROJECTION_NAMES, type ProjectionName } from '../projection-names.ts';
import type {
  AccessRuleView,
  ClusterView,
  CredentialView,
  LicenseDocumentView,
  PeerView,
  RouteView,
  ServiceView,
  SiteLayout,
  SiteView,
} from '../views.ts';
import { advance, beginning, type EventSource, type Moment, type Past, pagesAfter, pastAt } from './past.ts';

export { PROJECTION_NAMES, type ProjectionName };

/** Everything believed and desired at one moment, as plain JSON; with `projection`, that part alone. */
export type ReplayedState = Partial<
  ListedState & {
    readonly peers: readonly PeerView[];
    readonly services: readonly ServiceView[];
    readonly routes: readonly RouteView[];
    readonly credentials: readonly Omit<CredentialView, 'secret_hash' | 'previous'>[];
    readonly license: LicenseDocumentView | null;
    readonly cluster: ClusterView & {
      readonly sites?: readonly SiteView[];
      readonly site_layout?: SiteLayout;
      readonly access_rules?: readonly AccessRuleView[];
    };
  }
>;

export interface Replayed extends Readonly<Omit<Past, 'fold'>> {
  readonly digest: string;
  readonly state: ReplayedState;
}

/** The fold itself, or when a fork or a limit came to light in it the same events folded anew without what that excludes. */
export function settled(fold: Fold, pages: () => Iterable<readonly StoredEvent[]>): Fold {
  let current = fold;
  while (current.outdated) {
    const again = new Fold(current.claims, current.trusts);
    for (const page of pages()) for (const event of page) again.apply(event);
    current = again;
  }
  return current;
}

/** The views and the desired state of `local` at a moment. Yields between pages, so that the agent keeps serving. */
export async function replay(
  log: EventSource,
  local: PeerId,
  until?: Moment,
  projection?: ProjectionName,
): Promise<Replayed> {
  const { fold, ...summary } = await pastAt(log, until);
  await inSlices(fold.digesting());
  return { ...summary, digest: fold.digest(), state: await inSlices(stateOf(fold, local, projection)) };
}

/** The hashes of secrets are left out. */
function* partOf(fold: Fold, local: PeerId, name: ProjectionName): Work<unknown> {
  switch (name) {
    case 'peers':
    case 'services':
      return fold[name].list();
    case 'routes': {
      const routes: RouteView[] = [];
      for (const { id } of fold.services.list()) {
        for (const route of fold.routes.ofService(id)) routes.push(route);
        yield;
      }
      return routes;
    }
    case 'credentials':
      return fold.credentials.list().map(({ secret_hash: _hash, previous: _previous, ...shown }) => shown);
    case 'license':
      return fold.license() ?? null;
    case 'cluster': {
      const { all, layout } = fold.sites();
      return {
        ...fold.cluster(),
        ...(all.length > 0 && { sites: all }),
        ...(layout && { site_layout: layout }),
        ...(fold.accessRules().length > 0 && { access_rules: fold.accessRules() }),
      };
    }
    default:
      return yield* deriving(name, fold, local);
  }
}

/** Plain JSON of all projections or one. */
export function* stateOf(fold: Fold, local: PeerId, projection?: ProjectionName): Work<ReplayedState> {
  const state: Record<string, unknown> = {};
  for (const name of projection === undefined ? PROJECTION_NAMES : [projection])
    state[name] = yield* partOf(fold, local, name);
  return state;
}

/** So many events may be left for the last step, which cannot be interrupted. */
const LAST_EVENTS = 256;

/** A fold of everything up to the head as it is when this ends; `finish` runs in the same tick, before anything is appended. */
export function foldAll<T>(
  log: EventSource,
  finish: (fold: Fold, position: Position, events: number) => T,
  trusts?: Trusts,
): Promise<T> {
  function* folding(): Work<T> {
    const past = beginning(trusts);
    const catchUp = () => advance(log, past, pagesAfter(log, past.position));
    do {
      yield* catchUp();
      yield* past.fold.digesting();
    } while (!pagesAfter(log, (past.position + LAST_EVENTS) as Position).next().done);
    // The events that were appended meanwhile.
    atOnce(catchUp());
    return finish(past.fold, past.position, past.events);
  }
  return inSlices(folding(), log.signal);
}

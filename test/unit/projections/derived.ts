import type { DesiredName, ListedState } from '../../../projections/desired/contract.ts';
import { deriving, digesting } from '../../../projections/desired/derive.ts';
import type { Views } from '../../../projections/views.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';

export const deriveOne = <N extends DesiredName>(name: N, views: Views, local: PeerId): ListedState[N] =>
  atOnce(deriving(name, views, local));

export const desiredDigest = <N extends DesiredName>(name: N, part: ListedState[N]): string =>
  atOnce(digesting(name, part));

/** The deviations that last now, in the forms that the answers need. */

import type { DeviationFacts } from '../../health/facts.ts';
import type { ServiceId } from '../../vocabulary/brand.ts';
import { type Deviation, OUTCOMES } from '../../vocabulary/deviation.ts';
import type { Measure } from '../../vocabulary/text/deviation-text.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { ApiContext } from '../context.ts';

type Source = Pick<ApiContext, 'outcomes' | 'views'>;

/** The gravest first. A deleted service has none. */
export const deviationFacts = ({ outcomes, views }: Source): readonly DeviationFacts[] =>
  outcomes
    .deviations()
    .flatMap((one) => {
      const service = views.services.get(one.service_id as ServiceId);
      return service
        ? [
            {
              ...one,
              name: service.name,
              onFailure: service.on_failure,
              ...(service.keep_source && { keepsSource: true }),
            },
          ]
        : [];
    })
    .sort((a, b) => OUTCOMES.indexOf(a.outcome) - OUTCOMES.indexOf(b.outcome));

export const measureOf = ({ side, outcome, count, sample, suspect }: Measure): Measure => ({
  side,
  outcome,
  count,
  sample,
  suspect,
});

export const deviationResource = (one: Deviation) => ({ ...measureOf(one), since: isoTime(one.since) });

/** By service. A bypass is left out, because the service's own state tells of it. */
export const deviationsByService = (context: Source): ReadonlyMap<string, readonly DeviationFacts[]> =>
  Map.groupBy(
    deviationFacts(context).filter(({ outcome }) => outcome !== 'bypassed'),
    ({ service_id }) => service_id,
  );

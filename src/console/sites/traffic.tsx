/** The traffic between a site and all others, in the period of the timeline. */
import { useRef } from 'preact/hooks';
import type { SiteState } from '../../../projections/verdict/site-states.ts';
import type { Samples } from '../answers.ts';
import { rateText } from '../format.ts';
import { Empty, NeedsScope, Pending } from '../parts.tsx';
import { rangeOf } from '../place.ts';
import { Plot } from '../plot.tsx';
import { aligned, ticksOf } from '../samples.ts';
import { TICK_MS, useLoad, useSession } from '../session.ts';

/** Ten minutes. The gateway itself is asked, and an idle one must stay idle. */
const IDLE_TICKS = 120;

interface Props {
  readonly site: SiteState;
  /** The gateway of the hub, which has measured a branch that gives no answer itself. */
  readonly witness: string | undefined;
  readonly time: string;
}

export function SiteTraffic({ site, witness, time }: Props) {
  const { api, place, pulse } = useSession();
  const range = { since: '0', ...rangeOf(place) };
  const ticksAStep = useRef(1);
  const ticks = Math.max(ticksAStep.current, site.bits_per_second ? 1 : IDLE_TICKS);
  const version = place.end ?? `${!site.bits_per_second} ${Math.floor((pulse.tick ?? 0) / ticks)}`;
  const ask = (host: string, id?: string) =>
    api.get('/v1/traffic/samples', { id, ...range }, { host, timeoutMs: TICK_MS }).catch(() => undefined);

  async function samplesOf({ id, is_up }: SiteState['gateways'][number]): Promise<Samples | undefined> {
    const own = is_up === false && !place.at ? undefined : await ask(id);
    const far = own || witness === undefined ? undefined : await ask(witness, id);
    return own ?? (far && { ...far, sent: far.received, received: far.sent });
  }
  const { data, error, stale } = useLoad([site.id, site.gateways, witness, range], version, async () => {
    if (!api.may('services.read')) return undefined;
    const all = (await Promise.all(site.gateways.map(samplesOf))).flatMap((one) => one ?? []);
    const [longest] = all.toSorted((a, b) => b.times.length - a.times.length);
    const times = longest?.times ?? [];
    ticksAStep.current = ticksOf(longest?.step_ms);
    const lines = (['received', 'sent'] as const).map((metric) => {
      const parts = all.map((one) => aligned(one, metric, times));
      return times.map((_, at) => {
        const values = parts.flatMap((part) => part[at] ?? []);
        return values.length === 0 ? null : values.reduce((a, b) => a + b);
      });
    });
    return { times, lines };
  });
  if (data && data.times.length > 1)
    return (
      <div aria-busy={stale} class="wide">
        <Plot
          title="Traffic"
          names={['in', 'out']}
          {...data}
          text={rateText}
          events={[]}
          mark={place.at && time}
        />
      </div>
    );
  return (
    <section class="card wide">
      <h2>Traffic</h2>
      {!api.may('services.read') ? (
        <NeedsScope scope="services.read" />
      ) : data ? (
        <Empty>No measurements in this period.</Empty>
      ) : (
        <Pending error={error} />
      )}
    </section>
  );
}

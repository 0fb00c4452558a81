/** The picture: a card for each site, and a line for each direction between two sites, labelled with its services. */
import type { Network, Observations, Service, Site } from './answers.ts';
import { rateText, shortened } from './format.ts';
import { areaOf, CARD, LABEL, lineBetween, type Point, placeLabels, pointOf } from './layout.ts';
import { hrefOf } from './place.ts';
import { useSession } from './session.ts';

const MOST_ROWS = 3;
export const WORST_FIRST = ['down', 'degraded', 'unknown', 'up'];
/** Beyond this many lines, only those of the selection and those in trouble have labels. */
const MOST_LABELS = 12;

interface Scene {
  readonly network: Network;
  readonly observations: Observations;
}

function linesOf({ network, observations }: Scene) {
  const sites = new Map(network.sites.map((site) => [site.id, site]));
  const pairs = new Map<string, { from: Site; to: Site; services: Service[] }>();
  for (const service of network.services) {
    const [from, to] = [sites.get(service.source_peer_id), sites.get(service.target_peer_id)];
    if (from === undefined || to === undefined || from === to) continue;
    const pair = pairs.get(from.id + to.id) ?? { from, to, services: [] };
    pair.services.push(service);
    pairs.set(from.id + to.id, pair);
  }
  return [...pairs].map(([key, pair]) => {
    const seen = pair.services.map(({ id }) => observations.get(id));
    return {
      key,
      ...pair,
      ...lineBetween(pointOf(pair.from.place, network.places), pointOf(pair.to.place, network.places)),
      state: WORST_FIRST.find((state) => seen.some((one) => (one?.state ?? 'unknown') === state)),
      rate: seen.reduce((sum, one) => sum + (one?.bits_per_second ?? 0), 0),
    };
  });
}

function useFocusLink(): (id: string) => { href: string; 'aria-current': boolean } {
  const { place } = useSession();
  return (id) => ({
    href: hrefOf(place, { focus: place.focus === id ? undefined : id, route: undefined }),
    'aria-current': place.focus === id,
  });
}

function Label({
  line,
  observations,
}: {
  readonly line: ReturnType<typeof linesOf>[number] & { readonly label: Point };
  readonly observations: Observations;
}) {
  const link = useFocusLink();
  const { services, label } = line;
  const named = services.length > MOST_ROWS ? services.slice(0, MOST_ROWS - 1) : services;
  const rows = named.map(({ id, name }) => {
    const { state = 'unknown', bits_per_second: rate } = observations.get(id) ?? {};
    return {
      id,
      name,
      state: state as string | undefined,
      note: state === 'up' && rate ? rateText(rate) : state,
    };
  });
  if (named !== services)
    rows.push({
      id: line.from.id,
      name: `all ${services.length}`,
      state: line.state,
      note: rateText(line.rate),
    });
  return (
    <g
      class="label"
      transform={`translate(${label.x - LABEL.width / 2} ${label.y - (rows.length * LABEL.row) / 2})`}
    >
      <rect class="plate" width={LABEL.width} height={rows.length * LABEL.row} rx={13} />
      {rows.map(({ id, name, state, note }, index) => (
        <a key={id} {...link(id)} data-tone={state}>
          <title>{`${name}: ${note}`}</title>
          <g transform={`translate(0 ${index * LABEL.row})`}>
            <rect width={LABEL.width} height={LABEL.row} rx={13} />
            <circle cx={14} cy={13} r={4} />
            <text x={25} y={17.5}>
              {shortened(name, 24 - note.length)}
            </text>
            <text class="note" x={LABEL.width - 11} y={17.5}>
              {note}
            </text>
          </g>
        </a>
      ))}
    </g>
  );
}

function SiteCard({ site, network, observations }: Scene & { readonly site: Site }) {
  const link = useFocusLink();
  const { x, y } = pointOf(site.place, network.places);
  const state = site.member === false ? 'removed' : (observations.get(site.id)?.state ?? 'unknown');
  const cidrs = network.services.flatMap(({ source_peer_id, target_peer_id, routes }) => {
    if (target_peer_id === site.id) return routes.flatMap((route) => route.dest_cidr ?? []);
    return source_peer_id === site.id ? routes.flatMap((route) => route.source_cidr ?? []) : [];
  });
  const networks = [...new Set(cidrs)];
  // The answer has only the first routes of each service.
  const isPartial = network.services.some(
    (one) =>
      one.routes.length < one.route_count && [one.source_peer_id, one.target_peer_id].includes(site.id),
  );
  const lines =
    networks.length > (isPartial ? 0 : MOST_ROWS)
      ? [...networks.slice(0, MOST_ROWS - 1), 'and more']
      : networks;
  return (
    <a class="site" {...link(site.id)} data-tone={state}>
      <title>{`${site.name}: ${state}`}</title>
      <g transform={`translate(${x - CARD.width / 2} ${y - CARD.height / 2})`}>
        <rect {...CARD} rx={14} />
        <circle cx={19} cy={22} r={5} />
        <text class="name" x={32} y={27}>
          {shortened(site.name, 16)}
        </text>
        {state !== 'up' && (
          <text class="note" x={CARD.width - 12} y={45}>
            {state}
          </text>
        )}
        <text class="faint" x={14} y={45}>
          {shortened(site.address ?? '', state === 'up' ? 24 : 16)}
        </text>
        <line x2={CARD.width} y1={54} y2={54} />
        {lines.map((text, index) => (
          <text key={text} class="cidr" x={14} y={72 + index * 17}>
            {shortened(text, 22)}
          </text>
        ))}
        {lines.length === 0 && network.services.length > 0 && (
          <text class="faint" x={14} y={72}>
            no routed network
          </text>
        )}
      </g>
    </a>
  );
}

export function NetworkMap({ zoomed, ...scene }: Scene & { readonly zoomed: boolean }) {
  const { focus } = useSession().place;
  const { x, y, width, height } = areaOf(scene.network.places);
  const lines = linesOf(scene).map((line) => ({
    ...line,
    selected: [line.from, line.to, ...line.services].some(({ id }) => id === focus),
  }));
  const spotFor = placeLabels(scene.network.sites.map(({ place }) => pointOf(place, scene.network.places)));
  const labelled = lines
    .filter(({ selected, state }) => lines.length <= MOST_LABELS || selected || state === 'down')
    .map((line) => ({ ...line, label: spotFor(line.spots, Math.min(MOST_ROWS, line.services.length)) }));
  return (
    <svg
      viewBox={`${x} ${y} ${width} ${height}`}
      style={
        zoomed
          ? { minWidth: `${width * 1.1}px`, minHeight: `${height * 1.1}px` }
          : { maxWidth: `${width * 1.3}px` }
      }
    >
      <title>Sites and services</title>
      {lines.map(({ key, path, tip, state, rate, selected }) => (
        <g key={key} class={focus && !selected ? 'line dimmed' : 'line'} data-tone={state}>
          {rate > 0 && <path class="band" d={path} stroke-width={Math.max(5, 3 * Math.log10(rate) - 8)} />}
          <path class={rate > 0 ? 'wire flowing' : 'wire'} d={path} />
          <path class="tip" d="M4 0l-14 -7v14z" transform={tip} />
        </g>
      ))}
      {scene.network.sites.map((site) => (
        <SiteCard key={site.id} site={site} {...scene} />
      ))}
      {labelled.map((line) => (
        <Label key={line.key} line={line} observations={scene.observations} />
      ))}
    </svg>
  );
}

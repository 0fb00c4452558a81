/** The picture: a card for each site, a line for each direction between two sites, and a label for each pair. */

import { useMemo } from 'preact/hooks';
import { reachText } from '../vocabulary/text/role-text.ts';
import type { Network, Observations, Service, Site } from './answers.ts';
import { Canvas, styleOf } from './canvas.tsx';
import { counted, rateText, shortened, siteName } from './format.ts';
import { type Box, heightFor, lineBetween, placeLabels, type Ring, ringOf, type Size } from './layout.ts';
import { Badge } from './parts.tsx';
import { hrefOf } from './place.ts';
import { isFocused, rankOf, summaryOf } from './service-states.ts';
import { useSession } from './session.ts';
import { networksOf } from './site-networks.ts';
import { siteStateOf, uplinkTone, uplinkWord } from './site-states.ts';

const MOST_NETWORKS = 3;
/** Beyond this many pairs, only those of the selection and those in trouble have labels. */
const MOST_LABELS = 12;

interface Scene {
  readonly network: Network;
  readonly observations: Observations;
}

const endsOf = (service: Service): readonly string[] => [service.source_peer_id, service.target_peer_id];

/** One line for each group of services, which takes the direction of its first. */
function linesOf({ network, observations }: Scene, ring: Ring, keyOf: (service: Service) => string) {
  const cards = new Map<string, Box | undefined>(
    network.sites.map(({ id, place }) => [id, ring.cards[place]]),
  );
  return [...Map.groupBy(network.services, keyOf)].flatMap(([key, services]) => {
    const ends = services.slice(0, 1).flatMap(endsOf);
    const [from, to] = ends.map((id) => cards.get(id));
    if (from === undefined || to === undefined || from === to) return [];
    return [{ key, ends, services, ...lineBetween(from, to, ring), ...summaryOf(services, observations) }];
  });
}

function useFocusLink(): (id: string) => { href: string; 'aria-current': boolean } {
  const { place } = useSession();
  return (id) => ({
    href: hrefOf(place, { focus: place.focus === id ? undefined : id, route: undefined }),
    'aria-current': place.focus === id,
  });
}

function Labels({ ring, ...scene }: Scene & { readonly ring: Ring }) {
  const { focus } = useSession().place;
  const link = useFocusLink();
  const pairs = linesOf(scene, ring, (service) => [...endsOf(service)].sort().join());
  const isSelected = ({ services }: (typeof pairs)[number]) =>
    focus !== undefined && services.some((one) => isFocused(one, focus));
  const isWanted = (pair: (typeof pairs)[number]) =>
    pairs.length <= MOST_LABELS || (focus ? isSelected(pair) : !['up', 'unknown'].includes(pair.state));
  const spotFor = placeLabels(ring);
  return pairs
    .filter(isWanted)
    .sort((a, b) => Number(isSelected(b)) - Number(isSelected(a)) || rankOf(a.state) - rankOf(b.state))
    .map(({ key, ends, services, spots, state, word, inState, rate }) => {
      const box = spotFor(spots);
      const only = services.length === 1 ? services[0] : undefined;
      const name = only?.name ?? counted(services.length, 'service');
      const count = inState < services.length ? `${inState} ` : '';
      const note = state === 'up' && rate > 0 ? rateText(rate) : `${count}${word}`;
      const title = `${ends.map((id) => siteName(scene.network, id)).join(' and ')}, ${name}: ${note}${word === 'bypassed' ? ', NOT encrypted' : ''}`;
      return (
        box && (
          <a
            key={key}
            class="label"
            style={styleOf(box)}
            data-tone={state}
            title={title}
            {...link(only?.id ?? key)}
          >
            {box.hasWords ? <span>{name}</span> : services.length}
            <b class={box.hasWords ? undefined : 'unseen'}> {note}</b>
          </a>
        )
      );
    });
}

function SiteCard({
  site,
  ring,
  network,
  observations,
}: Scene & { readonly site: Site; readonly ring: Ring }) {
  const link = useFocusLink();
  const box = ring.cards[site.place];
  if (box === undefined) return null;
  const { state, uplinks, note, text } = siteStateOf(site, observations);
  const networks = networksOf(site, network, uplinks.length > 0 ? MOST_NETWORKS - 1 : MOST_NETWORKS);
  const isLarge = ring.size === 'large';
  const title = site.reach ? `${site.name}: limited, ${reachText(site.reach)}` : site.name;
  return (
    <a
      class={`site ${ring.size}`}
      style={styleOf(box)}
      data-tone={state}
      title={text ? `${title}; ${text}` : title}
      {...link(site.id)}
    >
      <span class="name">{shortened(site.name, isLarge ? 18 : 12)}</span>
      <span class={ring.size === 'tiny' && state === 'up' ? 'unseen' : 'note'}>
        <b class={state === 'up' ? 'unseen' : undefined}> {isLarge ? state : note} </b>
        {(isLarge || state === 'up') &&
          (isLarge && state === 'up' ? site.address : site.address?.replace(/:\d+$/, ''))}
      </span>
      {isLarge && (
        <span class="uplinks">
          {uplinks.map((uplink) => (
            <Badge key={uplink.name} tone={uplinkTone(uplink)}>
              {uplink.name}
              <i class={uplinkTone(uplink) === 'up' ? 'unseen' : undefined}> {uplinkWord(uplink)} </i>
            </Badge>
          ))}
        </span>
      )}
      {isLarge && (
        <span class="networks">
          {networks.map((text) => (
            <code key={text}>{text}</code>
          ))}
        </span>
      )}
    </a>
  );
}

function Picture({ room: { width, height }, ...scene }: Scene & { readonly room: Size }) {
  const { focus } = useSession().place;
  const { places, sites } = scene.network;
  const ring = useMemo(() => ringOf(places, { width, height }), [places, width, height]);
  const lines = linesOf(scene, ring, (service) => endsOf(service).join());
  // Trouble is drawn last, and so on top.
  lines.sort((a, b) => rankOf(b.state) - rankOf(a.state));
  return (
    <div class={lines.length > MOST_LABELS ? 'picture crowded' : 'picture'}>
      <svg width={ring.width} height={ring.height} aria-hidden="true">
        {lines.map(({ key, services, path, tip, state, rate }) => (
          <g
            key={key}
            class={`line ${focus ? (services.some((one) => isFocused(one, focus)) ? 'selected' : 'dimmed') : ''}`}
            data-tone={state}
          >
            {rate > 0 && <path class="band" d={path} stroke-width={Math.max(5, 3 * Math.log10(rate) - 10)} />}
            <path class={rate > 0 ? 'wire flowing' : 'wire'} d={path} />
            <path class="tip" d="M3 0l-11 -5v10z" transform={tip} />
          </g>
        ))}
      </svg>
      {sites.map((site) => (
        <SiteCard key={site.id} site={site} ring={ring} {...scene} />
      ))}
      <Labels ring={ring} {...scene} />
    </div>
  );
}

export const NetworkMap = (scene: Scene) => (
  <Canvas height={heightFor(scene.network.places)}>{(room) => <Picture room={room} {...scene} />}</Canvas>
);

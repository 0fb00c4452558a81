/** The map of sites: a card or a dot for each site, and a line for each link. */
import { useMemo } from 'preact/hooks';
import type { SiteState } from '../../../projections/verdict/site-states.ts';
import type { SiteMap } from '../answers.ts';
import { styleOf } from '../canvas.tsx';
import { figuresText, shortened } from '../format.ts';
import type { Size } from '../layout.ts';
import { Badge } from '../parts.tsx';
import { hrefOf } from '../place.ts';
import { useSession } from '../session.ts';
import { LINE_TONES, type SiteLine } from './lines.ts';
import { type Card, pathBetween, placeNames, starOf } from './star.ts';
import { isIll, ROLES, toneOf } from './states.ts';

/** More names than this would hide the dots' colors, which tell such an outage better. */
const MAX_NAMES = 12;
const MAX_LETTERS = 16;
/** Beyond this many lines, the healthy ones are drawn faintly, and so are those of a state that this many have. */
const MAX_BOLD_LINES = 24;
const WORST_LAST = Object.keys(LINE_TONES).reverse();

const titleOf = ({ name, role, text }: SiteState): string =>
  `${name}${ROLES[role] && ` (${ROLES[role]})`}: ${text}`;

function Gateways({ site: { gateways } }: { readonly site: SiteState }) {
  return (
    <span class="uplinks">
      {gateways.map(({ id, name, is_active, is_up }) => (
        <Badge key={id} tone={is_up === false ? 'down' : is_active ? 'up' : 'unknown'}>
          {shortened(name, is_active || is_up === false ? 10 : 14)}
          <i>{is_up === false ? ' down' : is_active ? ' active' : ''}</i>
        </Badge>
      ))}
    </span>
  );
}

function CardText({ site, card, networks }: { site: SiteState; card: Card; networks: readonly string[] }) {
  const isLarge = card.size === 'large';
  const isPair = site.gateways.length > 1;
  const most = isPair ? 1 : 2;
  const shown = networks.slice(0, most);
  const figures = site.state === 'connected' && figuresText(site, isLarge ? 2 : 1);
  return (
    <>
      <span class="title">
        <span class="name">{shortened(site.name, isLarge ? 18 : card.size === 'chip' ? 10 : 12)}</span>
        {ROLES[site.role] && (
          <i class="role">{isLarge ? ROLES[site.role] : ROLES[site.role].split(' ')[0]}</i>
        )}
      </span>
      <span
        class={
          card.size === 'chip' || (card.size === 'tiny' && site.state === 'connected') ? 'unseen' : 'note'
        }
      >
        {figures || <b>{site.text}</b>}
      </span>
      {isLarge && (
        <span class="networks">
          {shown.map((cidr, at) => (
            <code key={cidr}>
              {cidr}
              {at === most - 1 && networks.length > most && ` +${networks.length - most}`}
            </code>
          ))}
          {isPair && <Gateways site={site} />}
        </span>
      )}
    </>
  );
}

interface Props {
  readonly map: SiteMap;
  /** The hubs first. */
  readonly sites: readonly SiteState[];
  readonly lines: readonly SiteLine[];
  /** The sites that match the search, if there is one. */
  readonly found: readonly SiteState[] | undefined;
  readonly room: Size;
}

export function SitePicture({ map, sites, lines, found, room: { width, height } }: Props) {
  const { place } = useSession();
  const hubCount = sites.filter(({ role }) => role !== 'branch').length;
  const star = useMemo(
    () => starOf(hubCount, sites.length - hubCount, { width, height }),
    [hubCount, sites.length, width, height],
  );
  const cards = [...star.hubs, ...star.branches];
  const cardOf = new Map(sites.map(({ id }, at) => [id, cards[at]]));
  const networks = new Map(map.sites.map((one) => [one.id as string, one.networks]));
  const isDimmed = (site: SiteState): boolean => found !== undefined && !found.includes(site);
  const link = (site: SiteState) => ({
    href: hrefOf(place, { page: 'site', focus: site.id, search: undefined }),
    title: titleOf(site),
    'data-tone': toneOf(site),
  });

  const dots = sites.filter(({ id }) => cardOf.get(id)?.size === 'dot');
  const isDown = ({ state }: SiteState): boolean => state === 'down';
  const wanted = found
    ? [dots.filter((one) => found.includes(one))]
    : [dots, dots.filter(isIll), dots.filter(isDown)];
  const named = wanted.find(({ length }) => length <= MAX_NAMES) ?? [];
  const spotFor = placeNames(star);
  const counts = new Map(
    WORST_LAST.map((state) => [state, lines.filter((one) => one.state === state).length]),
  );
  return (
    <div class="picture star">
      <svg width={star.width} height={star.height} aria-hidden="true">
        {lines
          .toSorted((a, b) => WORST_LAST.indexOf(a.state) - WORST_LAST.indexOf(b.state))
          .map(({ key, ends, kind, state, bits_per_second: rate }) => {
            const [from, to] = ends.map(({ id }) => cardOf.get(id));
            if (from === undefined || to === undefined) return null;
            const path = pathBetween(from, to, star);
            const alike = state === 'down' || state === 'in use' ? (counts.get(state) ?? 0) : lines.length;
            const isFaint = kind !== 'direct' && alike > MAX_BOLD_LINES;
            const look = ends.every(isDimmed) ? 'dimmed' : isFaint && !found ? 'faint' : '';
            return (
              <g key={key} class={`line ${kind} ${look}`} data-tone={LINE_TONES[state]}>
                {rate > 0 && !isFaint && (
                  <path class="band" d={path} stroke-width={Math.max(5, 3 * Math.log10(rate) - 10)} />
                )}
                <path class="wire" d={path} />
              </g>
            );
          })}
      </svg>
      {sites.map((site) => {
        const card = cardOf.get(site.id);
        if (card === undefined) return null;
        const look = `site ${card.size} ${site.role} ${isDimmed(site) ? 'dimmed' : ''}`;
        // The table beside the map has the same links, and spares a keyboard 200 stops.
        return card.size === 'dot' ? (
          <a key={site.id} class={look} style={styleOf(card)} tabIndex={-1} {...link(site)}>
            <span class="unseen">{titleOf(site)}</span>
          </a>
        ) : (
          <a key={site.id} class={look} style={styleOf(card)} {...link(site)}>
            <CardText site={site} card={card} networks={networks.get(site.id) ?? []} />
          </a>
        );
      })}
      {named
        .toSorted((a, b) => Number(isDown(b)) - Number(isDown(a)))
        .map((site) => {
          const card = cardOf.get(site.id);
          const spot = card && spotFor(card, shortened(site.name, MAX_LETTERS));
          return (
            spot && (
              <a key={site.id} class="label" style={styleOf(spot)} {...link(site)}>
                <b>{shortened(site.name, MAX_LETTERS)}</b>
              </a>
            )
          );
        })}
    </div>
  );
}

const LEGEND = [
  ['hub', 'up', 'link to the hub'],
  ['standby', 'ready', 'to the standby'],
  ['direct', 'up', 'direct link'],
] as const;

/** Needless while all lines are of one kind. */
export function Legend({ lines }: Pick<Props, 'lines'>) {
  const kinds = LEGEND.filter(([kind]) => lines.some((one) => one.kind === kind));
  return (
    <p class="kinds muted">
      {kinds.length > 1 &&
        kinds.map(([kind, tone, text]) => (
          <span key={kind}>
            <svg width="22" height="8" aria-hidden="true" class={`line ${kind}`} data-tone={tone}>
              <path class="wire" d="M1 4h20" />
            </svg>{' '}
            {text}
          </span>
        ))}
    </p>
  );
}

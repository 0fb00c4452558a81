/** The map: a card or a dot for each node, and the lines between them. */
import { useMemo } from 'preact/hooks';
import { styleOf } from '../canvas.tsx';
import { shortened } from '../format.ts';
import type { Size } from '../layout.ts';
import { Badge, Name } from '../parts.tsx';
import { hrefOf } from '../place.ts';
import { useSession } from '../session.ts';
import type { MapLine, MapNode } from './nodes.ts';
import { type Card, pathBetween, placeLabels, starOf } from './star.ts';
import { ROLES } from './states.ts';

/** More labels of one kind than this would hide the colors, which tell such an outage better. */
const MAX_LABELS = 12;
const MAX_LETTERS = 16;
/** Beyond this many lines, the healthy ones are drawn faintly, and so are those of a state that this many have. */
const MAX_BOLD_LINES = 24;
const WORST_LAST = ['unknown', 'ready', 'up', 'degraded', 'down'];

const isIll = ({ tone }: { readonly tone: string }): boolean => tone === 'down' || tone === 'degraded';
const isDown = ({ tone }: MapNode): boolean => tone === 'down';

function CardText({ node, card: { size } }: { readonly node: MapNode; readonly card: Card }) {
  const { name, role, tone, text, figures, networks, badges } = node;
  const isLarge = size === 'large';
  const most = badges.length > 0 ? 1 : 2;
  const figure = tone === 'up' && figures[isLarge ? 0 : 1];
  return (
    <>
      <span class="title">
        <Name text={name} />
        {ROLES[role] && <i class="role">{isLarge ? ROLES[role] : ROLES[role].split(' ')[0]}</i>}
      </span>
      <span class={size === 'chip' || (size === 'tiny' && tone === 'up') ? 'unseen' : 'note'}>
        <b class={figure ? 'unseen' : undefined}> {text} </b>
        {figure}
      </span>
      {isLarge && (
        <span class="networks">
          {networks.slice(0, most).map((cidr, at) => (
            <code key={cidr}>
              {cidr}
              {at === most - 1 && networks.length > most && ` +${networks.length - most}`}
            </code>
          ))}
          <span class="uplinks">
            {badges.map((one) => (
              <Badge key={one.name} tone={one.tone}>
                {shortened(one.name, one.word ? 10 : 14)}
                <i class={one.word === 'carrying' ? 'unseen' : undefined}>{one.word && ` ${one.word}`}</i>
              </Badge>
            ))}
          </span>
        </span>
      )}
    </>
  );
}

interface Props {
  readonly nodes: readonly MapNode[];
  readonly lines: readonly MapLine[];
  /** The nodes that match the search or the selection, if there is one. */
  readonly found: readonly MapNode[] | undefined;
  readonly room: Size;
}

export function Picture({ nodes, lines, found, room: { width, height } }: Props) {
  const { place } = useSession();
  const central = nodes.filter(({ isCentral }) => isCentral).length;
  const star = useMemo(
    () => starOf(central, nodes.length - central, { width, height }),
    [central, nodes.length, width, height],
  );
  const cards = [...star.hubs, ...star.branches];
  const cardOf = new Map(nodes.map(({ id }, at) => [id, cards[at]]));
  const foundIds = found && new Set(found.map(({ id }) => id));
  const isDimmed = (id: string): boolean => foundIds?.has(id) === false;
  const link = ({ move, id, title, tone }: MapNode) => ({
    href: hrefOf(place, place.focus === id ? { focus: undefined } : move),
    'aria-current': place.focus === id,
    'data-tone': tone,
    title,
  });

  const counts = Map.groupBy(lines, ({ tone }) => tone);
  const drawn = lines
    .toSorted((a, b) => WORST_LAST.indexOf(a.tone) - WORST_LAST.indexOf(b.tone))
    .flatMap((line) => {
      const [from, to] = line.ends.map((id) => cardOf.get(id));
      return from && to ? { ...line, ...pathBetween(from, to, star, line.kind === 'custom') } : [];
    });
  const dots = nodes.filter(({ id }) => cardOf.get(id)?.size === 'dot');
  const wanted = found
    ? [dots.filter(({ id }) => !isDimmed(id))]
    : [dots, dots.filter(isIll), dots.filter(isDown)];
  const named = wanted.find(({ length }) => length <= MAX_LABELS) ?? [];
  const ofServices = drawn.filter(({ label }) => label).toReversed();
  const labeled =
    ofServices.length <= MAX_LABELS
      ? ofServices
      : ofServices.filter((one) => (found ? !one.ends.every(isDimmed) : isIll(one)));
  const spots = placeLabels(star);
  return (
    <div class="picture star">
      <svg width={star.width} height={star.height} aria-hidden="true">
        {drawn.map(({ key, ends, kind, tone, path, bits_per_second: rate }) => {
          const alike = isIll({ tone }) ? (counts.get(tone)?.length ?? 0) : lines.length;
          const isFaint = kind !== 'direct' && alike > MAX_BOLD_LINES;
          const look = ends.every(isDimmed) ? 'dimmed' : isFaint && !found ? 'faint' : '';
          return (
            <g key={key} class={`line ${kind} ${look}`} data-tone={tone}>
              {rate > 0 && !isFaint && (
                <path class="band" d={path} stroke-width={Math.max(5, 3 * Math.log10(rate) - 10)} />
              )}
              <path class="wire" d={path} />
            </g>
          );
        })}
      </svg>
      {nodes.map((node) => {
        const card = cardOf.get(node.id);
        if (card === undefined) return null;
        const look = `site ${card.size} ${node.role} ${isDimmed(node.id) ? 'dimmed' : ''}`;
        // The table beside the map has the same links, and spares a keyboard 200 stops.
        return card.size === 'dot' ? (
          <a key={node.id} class={look} style={styleOf(card)} tabIndex={-1} {...link(node)}>
            <span class="unseen">{node.title}</span>
          </a>
        ) : (
          <a key={node.id} class={look} style={styleOf(card)} {...link(node)}>
            <CardText node={node} card={card} />
          </a>
        );
      })}
      {named
        .toSorted((a, b) => Number(isDown(b)) - Number(isDown(a)))
        .map((node) => {
          const [card, name] = [cardOf.get(node.id), shortened(node.name, MAX_LETTERS)];
          const spot = card && spots.forName(card, name);
          return (
            spot && (
              <a key={node.id} class="label" style={styleOf(spot)} {...link(node)}>
                <b>{name}</b>
              </a>
            )
          );
        })}
      {labeled.map(({ key, tone, label, points }) => {
        const box = spots.forLine(points);
        return (
          box &&
          label && (
            <a
              key={key}
              class="label"
              style={styleOf(box)}
              data-tone={tone}
              title={label.title}
              aria-current={place.focus === label.focus}
              href={hrefOf(place, { page: 'peers', focus: label.focus, route: undefined })}
            >
              {box.hasWords ? <span>{label.name}</span> : label.count}
              <b class={box.hasWords ? undefined : 'unseen'}> {label.note}</b>
            </a>
          )
        );
      })}
    </div>
  );
}

const LEGEND = [
  ['hub', 'up', 'link to the hub'],
  ['standby', 'ready', 'to the standby hub'],
  ['direct', 'up', 'direct path'],
  ['custom', 'up', 'service'],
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

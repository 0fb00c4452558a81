/** The parts of the map: a node for each site and for each host without one, and a line for each link or pair of nodes with services. Pure. */
import type { SiteState } from '../../../projections/verdict/site-states.ts';
import { isCidr } from '../../vocabulary/net/cidr.ts';
import { isWithin } from '../../vocabulary/net/route-choice.ts';
import { reachText } from '../../vocabulary/text/role-text.ts';
import type { Network, State } from '../answers.ts';
import { counted, figuresText, rateText } from '../format.ts';
import type { Move } from '../place.ts';
import { summaryOf } from '../service-states.ts';
import { networksOf } from '../site-networks.ts';
import { LINE_TONES, linesOf } from './lines.ts';
import { ROLES, toneOf, uplinkTone, uplinkWord } from './states.ts';

const MAX_NETWORKS = 2;
/** From so many hosts on, one that shares a service with all others stands in the middle. */
const MIN_STAR = 5;

export interface MapNode {
  readonly id: string;
  readonly name: string;
  readonly role: SiteState['role'];
  readonly isCentral: boolean;
  readonly tone: string;
  /** The state in a few words. */
  readonly text: string;
  readonly title: string;
  /** They replace `text` while the node is well: the long form, and the short one. */
  readonly figures: readonly [string, string];
  readonly networks: readonly string[];
  /** The gateways of a pair, or the uplinks of a host. */
  readonly badges: readonly Readonly<Record<'name' | 'tone' | 'word', string>>[];
  /** The names of its hosts. */
  readonly members: readonly { readonly id: string; readonly name: string }[];
  readonly move: Move;
  readonly site?: SiteState;
}

export interface MapLine {
  readonly key: string;
  readonly ends: readonly string[];
  readonly kind: 'hub' | 'standby' | 'direct' | 'custom';
  readonly tone: string;
  readonly bits_per_second: number;
  /** Of a line of services. */
  readonly label?: {
    readonly name: string;
    readonly note: string;
    readonly count: number;
    readonly title: string;
    readonly focus: string;
  };
}

const { compare } = new Intl.Collator('en', { numeric: true });

function siteNode(site: SiteState, networks: readonly string[]): MapNode {
  const { id, name, role, text, gateways } = site;
  return {
    ...{ id, name, role, text, site, networks, members: gateways, isCentral: role !== 'branch' },
    tone: toneOf(site),
    title: `${name}${ROLES[role] && ` (${ROLES[role]})`}: ${text}`,
    figures: [figuresText(site), figuresText(site, 1)],
    badges: (gateways.length > 1 ? gateways : []).map(({ name, is_active, is_up }) => ({
      name,
      ...(is_up === false
        ? { tone: 'down', word: 'down' }
        : is_active
          ? { tone: 'up', word: 'active' }
          : { tone: 'unknown', word: '' }),
    })),
    move: { page: 'site', focus: id, search: undefined },
  };
}

/** The central ones first. */
export function nodesOf(network: Network, { sites = [], members }: State): readonly MapNode[] {
  const networks = new Map<string, readonly string[]>(
    network.site_map?.sites.map((one) => [one.id, one.networks]),
  );
  const gateways = new Set(sites.flatMap((site) => site.gateways.map(({ id }) => id)));
  const stateOf = new Map<string, State['members'][number]>(members.map((one) => [one.id, one]));
  const hosts = network.sites.filter(({ id }) => !gateways.has(id)).toSorted((a, b) => a.place - b.place);
  const isEndOfAll = (id: string) =>
    network.services.every((one) => [one.source_peer_id, one.target_peer_id].includes(id));
  const center =
    sites.length === 0 &&
    hosts.length >= MIN_STAR &&
    network.services.length > 1 &&
    hosts.find(({ id }) => isEndOfAll(id));
  const ofHosts = hosts.map((host): MapNode => {
    const { id, name, reach, member } = host;
    const absent = member === false ? 'removed' : 'unknown';
    const { state: tone = absent, text = absent, reason, uplinks = [] } = stateOf.get(id) ?? {};
    const address = host.address ?? '';
    return {
      ...{ id, name, tone, text, role: 'branch', isCentral: host === center, members: [host] },
      title: `${name}: ${reason ?? text}${reach ? `; limited, ${reachText(reach)}` : ''}`,
      figures: [address, address.replace(/:\d+$/, '')],
      networks: networksOf(host, network, MAX_NETWORKS),
      badges: uplinks.map((one) => ({ name: one.name, tone: uplinkTone(one), word: uplinkWord(one) })),
      move: { page: 'peers', focus: id, route: undefined },
    };
  });
  const ofSites = sites
    .map((site) => siteNode(site, networks.get(site.id) ?? []))
    .sort((a, b) => (a.isCentral || b.isCentral ? 0 : compare(a.name, b.name)));
  const all = [...ofSites, ...ofHosts];
  return [...all.filter(({ isCentral }) => isCentral), ...all.filter(({ isCentral }) => !isCentral)];
}

export function linesBetween(
  nodes: readonly MapNode[],
  { site_map }: Network,
  state: State,
): readonly MapLine[] {
  const links = linesOf(state.sites ?? [], site_map?.layout.links, state.ways).map(
    ({ ends, state, ...line }) => ({
      ...{ ...line, tone: LINE_TONES[state] },
      ends: ends.map(({ id }) => id),
    }),
  );
  const nodeOf = new Map(nodes.flatMap((node) => node.members.map(({ id }) => [id, node])));
  const endsOf = (one: NonNullable<State['services']>[number]) =>
    [one.source_peer_id, one.exit_id].flatMap((id) => nodeOf.get(id) ?? []);
  const own = (state.services ?? []).filter((one) => !one.is_site_service && new Set(endsOf(one)).size === 2);
  const pairs = Map.groupBy(own, (one) =>
    endsOf(one)
      .map(({ id }) => id)
      .sort()
      .join(),
  );
  const services = [...pairs].flatMap(([key, all]): MapLine | [] => {
    const [first] = all;
    if (first === undefined) return [];
    const { state: tone, word, inState, rate } = summaryOf(all);
    const name = all.length === 1 ? first.name : counted(all.length, 'service');
    const note =
      tone === 'up' && rate > 0 ? rateText(rate) : `${inState < all.length ? `${inState} ` : ''}${word}`;
    const names = endsOf(first)
      .map((one) => one.name)
      .join(' and ');
    return {
      ...{ key: `services ${key}`, ends: key.split(','), kind: 'custom', tone, bits_per_second: rate },
      label: {
        ...{ name, note, count: all.length },
        title: `${names}, ${name}: ${note}${word === 'bypassed' ? ', NOT encrypted' : ''}`,
        focus: all.length === 1 ? first.id : `${first.source_peer_id},${first.exit_id}`,
      },
    };
  });
  return [...links, ...services];
}

/** The nodes whose name, state, hosts or networks have all words of the search. An address finds the network around it. Undefined without a search. */
export function nodesFound(nodes: readonly MapNode[], search = ''): readonly MapNode[] | undefined {
  if (search.trim() === '') return undefined;
  const words = search.toLowerCase().trim().split(/\s+/);
  return nodes.filter(({ name, text, site, members, networks }) => {
    const all = [name, text, site?.state, ...members.map((one) => one.name), ...networks]
      .join(' ')
      .toLowerCase();
    const hasAddress = (cidr: string) =>
      isCidr(cidr) && networks.some((one) => isCidr(one) && isWithin(cidr, one));
    return words.every(
      (word) =>
        all.includes(word) ||
        hasAddress(word.includes('/') ? word : `${word}/${word.includes(':') ? 128 : 32}`),
    );
  });
}

/** Keeps a routing table for each declared uplink of this host. Its passes count as those of the reconciler `network`. */
import { hash } from 'node:crypto';
import { UPLINK_TABLES } from '../../projections/desired/marks.ts';
import type { Kernel, Route, RouteRequest } from '../kernel/contract.ts';
import { canonicalCidr } from '../kernel/rt/cidr.ts';
import { isSameRoute } from '../kernel/rt/encode.ts';
import { ARCTIC_PROTOCOL, KERNEL_PROTOCOL } from '../kernel/rt/schema.ts';
import type { Uplink } from '../vocabulary/net/uplinks.ts';
import type { Plan, Reconciler } from './contract.ts';
import { readIpFamilies } from './ip-families.ts';
import { addressOf } from './network/addresses.ts';
import { addSources, describeRoute, removeSources, type SourceRouting } from './network/source-routing.ts';
import { hasSameOptions, notReplaced, toRouteRequest } from './policy-routes.ts';
import { planRules } from './policy-rules.ts';
import { NO_UPLINKS, type OwnUplinks } from './uplinks/contract.ts';
import { findUplink, type HostRouting, isDefault, stateOf } from './uplinks/survey.ts';
import { type Answering, networksOf, uplinkRouting } from './uplinks/tables.ts';

export interface UplinksDeps {
  readonly kernel: Pick<Kernel, 'rt' | 'sysctl'>;
  readonly desired: () => readonly Uplink[];
  /** The IP addresses of all peers. */
  readonly peerAddresses: () => readonly string[];
  /** Called after each pass that has left the routing of these uplinks in place. */
  readonly routed: (own: OwnUplinks) => void;
}

type Observed = HostRouting & Pick<Answering, 'strict'>;

export interface UplinksPlan extends Plan {
  readonly add: SourceRouting;
  readonly remove: SourceRouting;
  readonly own: OwnUplinks;
}

/** Each of the host's routes may need a copy for each uplink. With this many, a plan takes some tens of milliseconds. */
const MOST_ROUTES = 1_000;
/** RTPROT_KERNEL, RTPROT_RA and RTPROT_DHCP describe the host's own networks. */
const ALWAYS_READ = [KERNEL_PROTOCOL, 9, 16, ARCTIC_PROTOCOL];
const NOTHING: Observed = {
  families: [],
  links: [],
  addresses: [],
  routes: [],
  rules: [],
  strict: new Set(),
};

export function createUplinksReconciler(
  { apiPort }: Pick<Answering, 'apiPort'>,
  { kernel, desired, peerAddresses, routed }: UplinksDeps,
): Reconciler<readonly Uplink[], Observed, UplinksPlan> & {
  /** Extends a digest by the routing of the last plan, so that a change of a gateway or an address is no drift. */
  digest(ofOthers: string): string;
} {
  const { rt, sysctl } = kernel;
  let planned = '';
  /** The last plan wanted nothing and found nothing. */
  let isClean = false;

  async function observeOurs(): Promise<Observed> {
    const routes: Route[] = [];
    for (const table of UPLINK_TABLES) routes.push(...(await rt.routes({ table })));
    return { ...NOTHING, routes, rules: await rt.rules() };
  }

  async function observeRoutes(): Promise<Pick<HostRouting, 'routes' | 'toPeers'>> {
    let others = 0;
    const listed = await rt.routes({
      where: (length, protocol) => length === 0 || ALWAYS_READ.includes(protocol) || ++others <= MOST_ROUTES,
    });
    if (others <= MOST_ROUTES) return { routes: listed };
    const toPeers = new Map<string, Route | undefined>();
    for (const ip of peerAddresses()) toPeers.set(ip, await rt.routeTo(ip, 'as listed'));
    const hosts = listed
      .filter(({ table }) => !UPLINK_TABLES.includes(table))
      .filter((route) => isDefault(route) || ALWAYS_READ.includes(route.protocol));
    return { routes: [...hosts, ...(await observeOurs()).routes], toPeers };
  }

  async function observeHost(): Promise<Observed> {
    const links = await rt.links();
    const filterOf = async (device: string) =>
      Number(await sysctl.read(`net.ipv4.conf.${device.replaceAll('.', '/')}.rp_filter`));
    const strict = new Set<string>();
    for (const { device } of desired())
      if (Math.max(await filterOf('all'), await filterOf(device)) === 1) strict.add(device);
    return {
      families: (await readIpFamilies(kernel)).enabled,
      links,
      addresses: await rt.addresses(),
      ...(await observeRoutes()),
      rules: await rt.rules(),
      strict,
    };
  }

  function plan(declared: readonly Uplink[], host: Observed): UplinksPlan {
    // A declaration that arrived during a short observation wakes another pass.
    const uplinks = host.families.length === 0 ? [] : declared.map((one) => findUplink(one, host));
    const networks = uplinks.length === 0 ? [] : networksOf(uplinks, host);
    const wanted = uplinkRouting(uplinks, networks, host, { apiPort, strict: host.strict });
    const rules = planRules(
      wanted.rules,
      host.rules.filter(({ table }) => UPLINK_TABLES.includes(table)),
    );
    const routes = planRoutes(wanted.routes, host.routes);
    const differences = [...routes.differences, ...rules.differences];
    planned = uplinks.length === 0 ? '' : JSON.stringify(wanted);
    isClean = planned === '' && differences.length === 0;
    const local = host.addresses.map(({ cidr }) => ({
      cidr: canonicalCidr(addressOf(cidr)),
      byUplink: false,
    }));
    const own =
      uplinks.length === 0
        ? NO_UPLINKS
        : { uplinks: uplinks.map(stateOf), networks: [...local, ...networks] };
    if (differences.length === 0) routed(own);
    // The kernel deletes the routes of an address with it, and a DHCP client may add the address again before the next pass.
    const created = uplinks.flatMap(({ ways }) => ways.map(({ addresses }) => addresses[0]?.creation));
    return {
      differences,
      ...(uplinks.length > 0 && { inputs: created.join() }),
      add: { routes: routes.add, rules: rules.addRules },
      remove: { routes: routes.remove, rules: rules.deleteRules },
      own,
    };
  }

  /** A rule goes after its successor has come, and no rule leads to an empty table. */
  async function apply({ add, remove, own }: UplinksPlan): Promise<void> {
    await addSources(rt, add);
    await removeSources(rt, remove);
    routed(own);
  }

  return {
    name: 'network',
    desired,
    observe: async (scope) =>
      desired().length > 0 ? observeHost() : isClean && scope === 'notice' ? NOTHING : observeOurs(),
    plan,
    apply,
    digest: (ofOthers) => (planned === '' ? ofOthers : hash('sha256', ofOthers + planned, 'hex')),
    /** The agent's sockets need the routing until they close, which is after the other reconcilers have stopped. */
    async cleanup(scope) {
      if (scope === 'all') await apply(plan([], await observeOurs()));
    },
  };
}

/** Any route of another program in these tables goes, because it could lead to another uplink. */
function planRoutes(wanted: readonly RouteRequest[], routes: readonly Route[]) {
  const keyOf = ({ table, type, destination }: Route | RouteRequest) => `${table} ${type} ${destination}`;
  const missing = new Map(wanted.map((route) => [keyOf(route), route]));
  const remove: RouteRequest[] = [];
  for (const there of routes) {
    const { type, table, protocol } = there;
    if (!UPLINK_TABLES.includes(table) || type === 'blackhole' || type === 'other') continue;
    const asked = missing.get(keyOf(there));
    if (
      asked !== undefined &&
      protocol === KERNEL_PROTOCOL &&
      isSameRoute(there, asked) &&
      hasSameOptions(there, asked)
    )
      missing.delete(keyOf(there));
    else remove.push(toRouteRequest(there, type));
  }
  const add = [...missing.values()];
  const differences = [
    ...add.map((route) => ({ item: describeRoute(route), desired: 'present', observed: null })),
    ...remove.map((route) => ({ item: describeRoute(route), desired: null, observed: 'present' })),
  ];
  return { add, remove: notReplaced(remove, add), differences };
}

/** Applies the access rules to a flow in conntrack, as the guard would have applied them to its first packet. Pure. */
import {
  type AccessPolicy,
  decidingRule,
  type Opening,
  type PolicyRule,
} from '../../../projections/access/policy.ts';
import { senderBehind } from '../../../projections/desired/access.ts';
import type { DesiredAccess, DesiredFirewall } from '../../../projections/desired/contract.ts';
import { findRoute } from '../../../projections/desired/find-route.ts';
import type { Kernel, TrackedFlow } from '../../kernel/contract.ts';
import { IPPROTO_TCP } from '../../kernel/nft/expressions.ts';
import { hexOfAddress } from '../../kernel/rt/cidr.ts';
import { LABEL, MARK } from '../../rules/state.ts';
import { ownSources } from '../../rules/tunnel/kept-plan.ts';
import { isHexIn, networkHex, prefixLength } from '../../vocabulary/net/cidr.ts';

/** In hex. */
export interface HostAddresses {
  readonly all: ReadonlySet<string>;
  /** Those with which the exits see this host's own programs. */
  readonly shown: readonly string[];
  /** The address is on a network of this host. */
  isAttached(address: string): boolean;
}

export async function readHostAddresses(
  { rt }: Pick<Kernel, 'rt'>,
  { own }: DesiredAccess,
): Promise<HostAddresses> {
  const all = await rt.addresses();
  const parsed = all.map(
    ({ cidr }) => [hexOfAddress(cidr.slice(0, cidr.indexOf('/'))), prefixLength(cidr)] as const,
  );
  return {
    all: new Set(parsed.map(([hex]) => hex)),
    shown: Object.values(ownSources(own, all)).map(hexOfAddress),
    isAttached: (address) =>
      parsed.some(([hex, length]) => networkHex(hex, length) === networkHex(address, length)),
  };
}

export interface Check {
  readonly policy: AccessPolicy;
  readonly opening: Opening;
  /** The flow came from a client of this host, or from its uplink. */
  readonly isEntry: boolean;
}

const OF_RELAY = [LABEL.carried, LABEL.dial, LABEL.opener, LABEL.answerer];

/** The relay ends the connections that it carries. */
export const isRelayed = ({ protocol, labels }: TrackedFlow): boolean =>
  protocol === IPPROTO_TCP &&
  !labels.includes(LABEL.tunneled) &&
  !labels.includes(LABEL.direct) &&
  OF_RELAY.some((label) => labels.includes(label));

/** The checks that the flow must pass. There are none if the rules do not concern it. */
export function checksOf(
  flow: TrackedFlow,
  { classes }: DesiredFirewall,
  access: DesiredAccess,
  addresses: HostAddresses,
): readonly Check[] {
  const { source, destination, answeredBy, labels, mark } = flow;
  const has = (label: number): boolean => labels.includes(label);
  const asked = { source, destination, traffic: flow };
  const delivered = {
    source,
    destination: answeredBy,
    traffic: { protocol: flow.protocol, port: flow.answeredByPort },
  };
  const isTranslated =
    (answeredBy !== destination || flow.answeredByPort !== flow.port) && isHexIn(access.listed, answeredBy);
  const later = (...openings: readonly Opening[]) =>
    openings.map((opening) => ({ policy: access, opening, isEntry: false }));
  const isOwn = addresses.all.has(source);
  if (isRelayed(flow) && !has(LABEL.carried))
    return has(LABEL.dial) && isTranslated && !isOwn ? later(delivered) : [];

  const mayBeRelayed = flow.protocol === IPPROTO_TCP && !has(LABEL.tunneled);
  const peer = mayBeRelayed ? undefined : access.peers.find((one) => one.mark === mark);
  // Another program may have overwritten the mark that names its tunnel.
  if (peer || (has(LABEL.opener) && !isRelayed(flow)))
    return later(
      ...[asked, ...(isTranslated ? [delivered] : [])].map((one) => ({
        ...one,
        ...(peer && senderBehind(access, peer, source)),
      })),
    );
  const wasTaken = has(LABEL.carried) || has(LABEL.direct) || mark === MARK.entered;
  // A connection of this host that no service has taken may be the agent's.
  const isForwarded = !isOwn && !addresses.all.has(answeredBy);
  if (
    wasTaken ||
    (isForwarded && answeredBy === destination && findRoute(classes, source, destination, flow))
  ) {
    const shownAs = isOwn ? addresses.shown.find(({ length }) => length === source.length) : undefined;
    return [{ policy: access, opening: { ...asked, origin: access.site, shownAs }, isEntry: true }];
  }
  const { uplink } = access;
  if (!isForwarded || uplink === undefined) return [];
  const isOutside = (address: string): boolean =>
    !addresses.isAttached(address) && !isHexIn(access.own, address);
  // Conntrack does not record the interfaces.
  return [
    ...(isOutside(answeredBy) ? [uplink.outbound] : []),
    ...(isOutside(source) ? [uplink.inbound] : []),
  ].map((policy) => ({ policy, opening: delivered, isEntry: true }));
}

export function denialOf(
  { policy, opening }: Omit<Check, 'isEntry'>,
  logOnly?: 'with log-only',
): PolicyRule | undefined {
  const rule = decidingRule(policy, opening, logOnly);
  return rule?.action === 'deny' ? rule : undefined;
}

/** Conntrack keeps a closed TCP connection for at most this long. */
const CLOSED_SECONDS = 120;

/** The running flows of this entry that a log-only rule would deny. The guard sees only new ones. */
export async function findLoggedFlows(kernel: Pick<Kernel, 'flows' | 'rt'>, desired: DesiredFirewall) {
  const { access } = desired;
  if (!access?.rules.some(({ isLogOnly }) => isLogOnly)) return [];
  const addresses = await readHostAddresses(kernel, access);
  const found: { readonly key: string; readonly opening: Opening }[] = [];
  function note(flow: TrackedFlow): false {
    for (const check of checksOf(flow, desired, access as DesiredAccess, addresses)) {
      const rule = check.isEntry ? denialOf(check, 'with log-only') : undefined;
      if (rule?.isLogOnly) found.push({ key: rule.key, opening: check.opening });
    }
    return false;
  }
  await kernel.flows.find(note);
  await kernel.flows.find((flow) => flow.timeout > CLOSED_SECONDS && note(flow), 'tcp');
  return found;
}

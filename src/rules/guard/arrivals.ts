/**
 * The guard's rules for packets that arrive outside of Arctic, although their sender must speak through it. Pure.
 *
 *   arriving   checks the source address before reassembly and conntrack, so a forged packet changes no flow.
 *   tracked    checks the packets that `arriving` cannot judge by their addresses: those to this host, and those of one-way services.
 *              A direct packet of a carried flow would release the flow (carried-ends.ts), and its replies would leave unencrypted.
 */

import type { Bypass, DesiredFirewall } from '../../../projections/desired/contract.ts';
import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  interfaceNameBytes,
  jumpTo,
  loadFragmentOffset,
  loadMeta,
  lookupSet,
  matchCtLabel,
  matchCtStatus,
  matchFamily,
  matchNoReversePath,
  verdict,
} from '../../kernel/nft/expressions.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { familyOf } from '../../vocabulary/net/cidr.ts';
import { hooked } from '../hooks.ts';
import { networkSets } from '../shared/network-sets.ts';
import { isOriginal, isReply, notAnError, toThisHostOrGroup } from '../shared/packets.ts';
import { type ClassHead, FAMILIES, matchDestination, type View } from '../shared/select.ts';
import { fromSite } from '../shared/shortcuts.ts';
import { tally, tallyMap } from '../shared/tally.ts';
import { maySourceBeIn } from '../shared/unrouted.ts';
import { LABEL } from '../state.ts';
import { type Declared, matchNarrowed } from './declared-networks.ts';

/** Counts the dropped packets by interface. */
export const spoofedMap = (family: IpFamily): NftSet => tallyMap('spoofed', family, ['ifname']);

const UPLINKS = 'uplinks';
/** The words of an interface's name. */
const AFTER_NAME = 4;
/** Bypassed packets try one rule after the other. */
const MAX_BYPASSES = 512;

const pass = verdict('return');
const spoofed = goTo('spoofed');
const onUplink = [loadMeta('iifname'), lookupSet(UPLINKS)];
const rule = (comment: string, ...expressions: readonly NftExpression[]): NftRule => ({
  comment,
  expressions,
});

/** Too many for a rule each. The guard then lets all traffic of their clients pass, because it must not block a bypass. */
function bounded(bypasses: readonly Bypass[]): readonly Bypass[] {
  if (bypasses.length <= MAX_BYPASSES) return bypasses;
  const wider = bypasses.map(({ cidr, client, is_reply }): Bypass => {
    const anywhere = (familyOf(cidr) === 'ipv4' ? '0.0.0.0/0' : '::/0') as Cidr;
    return is_reply ? { cidr, is_reply } : { cidr: anywhere, ...(client && { client }) };
  });
  return [...new Map(wider.map((one) => [JSON.stringify(one), one])).values()];
}

function passBypass(bypass: Bypass): readonly NftRule[] {
  const { cidr, client, is_reply, ports } = bypass;
  const fromClient = matchDestination(client ?? null, 'answer');
  const view = is_reply ? 'answer' : 'packet';
  // Only the first fragment has the ports. The others are of no use without it.
  const laterFragments = matchNarrowed({ ...bypass, protocol: null, ports: null }, view).map((match) => [
    ...match,
    ...loadFragmentOffset(familyOf(cidr)),
    compare('!=', '0000'),
  ]);
  return [...matchNarrowed(bypass, view), ...(ports == null ? [] : laterFragments)].map((match) =>
    rule(`a bypass ${is_reply ? 'from' : 'to'} ${cidr}`, ...match, ...fromClient, pass),
  );
}

/** `isBridged`: the packets that only cross a bridge of this host meet its rules too. */
export function compileArrivals(desired: DesiredFirewall, declared: Declared, isBridged: boolean) {
  const { guarded_networks, partner_sources = [], uplinks = [] } = desired;
  const { remote = [], site, bypasses = [], has_other_exits } = guarded_networks ?? {};
  const sources = networkSets(
    'remote',
    remote.map((cidr) => ({ cidr })),
  );
  const all = bounded(bypasses);
  const ofClients = all.filter(({ client }) => client !== undefined).flatMap(passBypass);
  const ofOthers = all.filter(({ client, is_reply }) => !client && !is_reply).flatMap(passBypass);
  const ofServers = all.filter(({ is_reply }) => is_reply).flatMap(passBypass);
  const noRouteBack = rule('its reply would take another interface', ...matchNoReversePath(), spoofed);
  const fromUplink = uplinks.length > 0 ? [rule('from an uplink', ...onUplink, spoofed)] : [];
  // A router in a virtual machine sends a decrypted packet over a second bridge.
  const bridged = isBridged
    ? [
        rule(
          'it may only cross a bridge',
          loadMeta('iifkind'),
          compare('==', interfaceNameBytes('bridge')),
          pass,
        ),
      ]
    : [];
  const isExit = guarded_networks !== undefined;

  const chains: readonly NftChain[] = [
    ...(remote.length === 0
      ? []
      : [
          {
            ...hooked('guard', 'arriving'),
            rules: FAMILIES.flatMap((family) =>
              maySourceBeIn(family, remote, site ?? []).map((match) =>
                rule(`it may be from another site, ${family}`, ...match, ...fromSite, goTo('by_source')),
              ),
            ),
          },
        ]),
    { name: 'by_source', rules: sources.ifSource(goTo('from_remote')) },
    {
      name: 'from_remote',
      rules: [
        ...ofClients,
        ...ofServers,
        // The other gateway of the site has decrypted it, and the reply would leave by the uplink.
        ...(partner_sources.length > 0 ? [noRouteBack] : []),
        // A peer on a private WAN, a modem or an operator's SSH client may have such an address.
        rule('to this host or a group', ...toThisHostOrGroup, pass),
        // A host that is no site's gateway may have other networks, which the clients reach directly.
        ...(site
          ? [rule('to any network', goTo('by_interface'))]
          : declared.ifToServer(goTo('by_interface'))),
      ],
    },
    { name: 'by_interface', rules: [...fromUplink, ...bridged, noRouteBack] },
    ...(isExit
      ? [
          {
            ...hooked('guard', 'tracked'),
            rules: [
              rule(
                'the opener was carried',
                ...matchCtLabel(LABEL.opener),
                ...isOriginal,
                ...notAnError,
                ...fromSite,
                goTo('was_carried'),
              ),
            ],
          },
        ]
      : []),
    {
      name: 'reply_was_carried',
      rules: [
        // Conntrack has lost the flow, and takes the server for its opener.
        rule('a client of a dial', ...matchCtLabel(LABEL.dial), goTo('was_carried')),
        ...ofServers,
        ...sources.ifSource(goTo('must_be_carried')),
      ],
    },
    { name: 'was_carried', rules: declared.ifToServer(goTo('may_bypass')) },
    {
      name: 'may_bypass',
      rules: [
        ...ofClients,
        ...(ofOthers.length > 0 ? [...declared.ifFromClient(goTo('must_be_carried')), ...ofOthers] : []),
        rule('its service has reject', goTo('must_be_carried')),
      ],
    },
    {
      name: 'must_be_carried',
      rules: [
        ...fromUplink,
        ...bridged,
        has_other_exits ? noRouteBack : rule('only this exit delivers it', spoofed),
      ],
    },
    {
      name: 'spoofed',
      rules: [
        ...FAMILIES.map((family) =>
          rule(
            `count, ${family}`,
            ...matchFamily(family),
            loadMeta('iifname'),
            ...tally(spoofedMap(family).name, family, AFTER_NAME),
          ),
        ),
        rule('its sender must speak through Arctic', verdict('drop')),
      ],
    },
  ];
  return {
    chains,
    sets: [
      ...sources.sets,
      ...FAMILIES.map(spoofedMap),
      {
        name: UPLINKS,
        keyTypes: ['ifname'],
        elements: uplinks.map((name) => ({ key: interfaceNameBytes(name) })),
      } satisfies NftSet,
    ],
    /** For a direct packet behind destination NAT. */
    checkLate: isExit
      ? [
          rule('a port forwarding', ...matchCtStatus({ dnat: true, confirmed: false }), jumpTo('by_source')),
          rule(
            'the answerer was carried',
            ...matchCtLabel(LABEL.answerer),
            ...isReply,
            ...notAnError,
            jumpTo('reply_was_carried'),
          ),
        ]
      : [],
    /** Matches unless the route of that class leads to a network of another site. */
    notToOtherSite: (of: ClassHead, view: View) => (site ? sources.notDestination(of, view) : []),
    /** Matches a packet that is no port forwarding. */
    notForwardedPort: remote.length === 0 ? [] : matchCtStatus({ dnat: false }),
  };
}

export type Arrivals = ReturnType<typeof compileArrivals>;

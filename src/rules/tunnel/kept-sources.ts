/**
 * The tunnel's rules for services with `keep_source`. Pure.
 *
 *   exit    drops a question whose source is not in its entry's networks. It labels the other flows, and does not masquerade them.
 *   entry   gives its own programs an address in its client networks, because routing gives them the address of the uplink.
 *           The networks that it masquerades, such as those of containers, get the same address.
 *   hub     carries an address of those networks on only if the tunnel that it came from may show it.
 */

import type { IpFamily, NftChain, NftExpression, NftRule } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  hostWord,
  jumpTo,
  loadImmediate,
  loadMeta,
  lookupSet,
  maskRegister,
  matchCtLabel,
  matchCtStatus,
  matchFamily,
  matchInputInterface,
  setCtLabel,
  sourceNat,
  verdict,
} from '../../kernel/nft/expressions.ts';
import type { Cidr, ServiceId } from '../../vocabulary/brand.ts';
import { familyOf } from '../../vocabulary/net/cidr.ts';
import { DEVICES, deviceName } from '../shared/devices.ts';
import { FORMS } from '../shared/flow-keys.ts';
import { networkSets } from '../shared/network-sets.ts';
import { accept, devicesSet, isOriginal, marksSet, notAnError, sentByThisHost } from '../shared/packets.ts';
import {
  type ClassHead,
  describeClass,
  FAMILIES,
  ifRouted,
  lookupsOf,
  matchDestination,
  peekClass,
} from '../shared/select.ts';
import { LABEL, MARK } from '../state.ts';
import { refuseSource, withhold } from './drop-probes.ts';
import { noteExpected } from './way-back.ts';

/** The value of a route in the maps of `KeptEntry.classes`. */
export const keptValue = (isKept: boolean): string => hostWord(Number(isKept));

/** A peer with a service to this host that keeps addresses. */
export interface KeptEntry<Class = ClassHead> {
  /** Of its tunnel. */
  readonly mark: number;
  readonly networks: readonly Cidr[];
  /** Its routes, if it also has other services to this host. */
  readonly classes: readonly Class[];
  /** A packet that matches none of these belongs to such a service. */
  readonly keepsRest: boolean;
}

export interface KeptSources<Class = ClassHead> {
  readonly entries: readonly KeptEntry<Class>[];
  /** Such services that begin here: their marks and tunnels, and the networks that they may show. */
  readonly own: {
    readonly services: readonly number[];
    readonly tunnels: readonly number[];
    readonly networks: readonly Cidr[];
    /** Other networks, whose clients appear as this host. */
    readonly masqueraded: readonly Cidr[];
    /** This host's address in the networks that it may show, in hex. */
    readonly addresses: Partial<Record<IpFamily, string>>;
    /** The seen prefixes of this site, each with an address of this host in hex. Only a second prefix has `viewers`. */
    readonly mapped?: readonly {
      readonly seen: Cidr;
      readonly address: string;
      readonly viewers?: readonly Cidr[];
    }[];
  };
  /** On a gateway: the networks of the other sites. */
  readonly sites?: readonly Cidr[];
  /** `keptValue` of each service that exits here. */
  readonly values: ReadonlyMap<ServiceId, string>;
}

const KEEPING = 'keeping_entries';
const OWN_TUNNELS = 'keeping_exits';
const OWN_SERVICES = 'keeping_services';
const back = verdict('return');
const toKeepingExit = [loadMeta('oifname'), lookupSet(OWN_TUNNELS)];

/**
 * NAT may give the flow another port, and the agent then forgets its entry (reconcilers/iptun/port-clashes.ts). With this note the
 * server's next packet opens no entry in its place.
 */
const expectOwnPort: readonly NftRule[] = FORMS.filter(({ isUdp }) => isUdp).map((form) => ({
  comment: `its answer, as if it kept its port, ${form.name}`,
  expressions: [...form.match, ...matchCtLabel(LABEL.kept), ...noteExpected(form.key, form.family, 'tunnel')],
}));

const routeRules = ({ mark, classes }: KeptEntry): readonly NftRule[] =>
  lookupsOf(classes).flatMap((one) => {
    const routed = [
      ...matchInputInterface(deviceName(mark)),
      ...matchFamily(one.of.family),
      ...peekClass(one, 'packet'),
    ];
    const route = `${deviceName(mark)}, ${describeClass(one)}`;
    return [
      {
        comment: `with keep_source, ${route}`,
        expressions: [...routed, compare('==', keptValue(true)), goTo('check_source')],
      },
      { comment: `without, ${route}`, expressions: [...routed, back] },
    ];
  });

function exitChains(
  entries: readonly KeptEntry[],
  granted: ReturnType<typeof networkSets>,
  otherAnswers: NftRule,
): readonly NftChain[] {
  return [
    {
      name: 'keeps_source',
      rules: [
        ...entries.flatMap(routeRules),
        {
          comment: 'with keep_source',
          expressions: [loadMeta('iifname'), lookupSet(KEEPING), goTo('check_source')],
        },
      ],
    },
    {
      name: 'check_source',
      rules: [...granted.ifSource(goTo('keep_source')), otherAnswers, ...refuseSource],
    },
    {
      name: 'keep_source',
      rules: [
        {
          comment: 'a new flow',
          expressions: [...matchCtStatus({ confirmed: false }), ...setCtLabel(LABEL.kept)],
        },
      ],
    },
  ];
}

const showAs = (address: string, family: IpFamily) => [
  ...matchFamily(family),
  loadImmediate(address),
  sourceNat(family),
];

/** `own`: the viewers of a second prefix see this host in it. `masquerade`: only a reply to a seen address is translated. */
function mappedSources({ mapped = [] }: KeptSources['own']) {
  const seconds = mapped.map(({ seen, address, viewers = [] }, at) => {
    const { sets, lookups } = networkSets(
      `viewers_${at + 1}`,
      viewers.flatMap((cidr) => (familyOf(cidr) === familyOf(seen) ? { cidr } : [])),
    );
    const rules = lookups('dest').map(({ name, family, match }) => ({
      comment: `to ${name}, from ${seen}`,
      expressions: [...match, ...showAs(address, family)],
    }));
    return { sets, rules };
  });
  return {
    sets: seconds.flatMap(({ sets }) => sets),
    own: seconds.flatMap(({ rules }) => rules),
    masquerade: mapped.flatMap(({ seen, address, viewers }) =>
      viewers
        ? []
        : {
            comment: `out of a tunnel and on as this host in ${seen}`,
            expressions: [
              ...matchInputInterface(DEVICES),
              ...matchFamily(familyOf(seen)),
              ...matchDestination(seen, 'packet'),
              ...showAs(address, familyOf(seen)),
            ],
          },
    ),
  };
}

function entryChains(
  { addresses }: KeptSources['own'],
  toViewers: readonly NftRule[],
  [granted, shown]: readonly [ReturnType<typeof networkSets>, ReturnType<typeof networkSets>],
  classes: readonly ClassHead[],
): readonly NftChain[] {
  const translations = FAMILIES.flatMap((family) => {
    const address = addresses[family];
    return address === undefined
      ? []
      : {
          comment: `from a client network, ${family}`,
          expressions: showAs(address, family),
        };
  });
  return [
    {
      name: 'own_source',
      rules: [
        ...toViewers,
        ...shown.ifSource(back),
        // The exit would not find a route that names the former source.
        ...ifRouted(
          classes.filter(({ source_length }) => source_length),
          'packet',
          back,
        ),
        ...translations,
      ],
    },
    { name: 'onward_source', rules: [...granted.ifSource(back), ...shown.ifSource(withhold)] },
  ];
}

/**
 * `border`: the rules for a question out of a tunnel. `onward`: those behind routing. `beforeNat` and `beforeMasquerade` go into the chain of source NAT.
 * @param classes the routes of the services that enter here
 * @param otherAnswers accepts the answers that conntrack takes for questions
 */
export function compileKeptSources(
  { entries, own }: KeptSources,
  classes: readonly ClassHead[],
  otherAnswers: NftRule,
) {
  const granted = networkSets(
    'clients',
    entries.flatMap(({ mark, networks }) => networks.map((cidr) => ({ cidr, tunnel: mark }))),
  );
  const shown = networkSets(
    'shown',
    own.networks.map((cidr) => ({ cidr })),
  );
  const masqueraded = networkSets(
    'masqueraded',
    own.masqueraded.map((cidr) => ({ cidr })),
  );
  const mapped = mappedSources(own);
  const atExit = <T>(...all: readonly T[]) => (entries.length > 0 ? all : []);
  const atEntry = <T>(...all: readonly T[]) => (own.services.length > 0 ? all : []);
  const keeping = entries.flatMap(({ mark, keepsRest }) => (keepsRest ? mark : []));
  const captured = own.services.map((mark) => (mark | MARK.sent) >>> 0);
  const ownFlow = (comment: string, match: readonly NftExpression[]): NftRule => ({
    comment,
    expressions: [...sentByThisHost, ...match, jumpTo('own_source')],
  });
  return {
    sets: [
      ...atExit(devicesSet(KEEPING, keeping), ...granted.sets),
      ...atEntry(
        devicesSet(OWN_TUNNELS, own.tunnels),
        marksSet(OWN_SERVICES, captured),
        ...shown.sets,
        ...masqueraded.sets,
        ...mapped.sets,
      ),
    ],
    chains: [
      ...atExit(...exitChains(entries, granted, otherAnswers)),
      ...atEntry(...entryChains(own, mapped.own, [granted, shown], classes)),
    ],
    /** The networks that each tunnel may show, and those that this host may show. */
    clients: granted,
    shown,
    /** A packet of a known flow that passes one of these tests needs no rule of `border`. */
    granted: entries.length > 0 ? granted.matches : [[]],
    border: atExit<NftRule>({ comment: 'its source', expressions: [jumpTo('keeps_source')] }),
    onward: atEntry<NftRule>({
      comment: 'from one tunnel into another',
      expressions: [
        ...matchInputInterface(DEVICES),
        ...toKeepingExit,
        ...isOriginal,
        ...notAnError,
        jumpTo('onward_source'),
      ],
    }),
    beforeNat: atEntry(
      ownFlow('a flow of this host, with keep_source', toKeepingExit),
      ownFlow('a connection of this host, with keep_source', [
        loadMeta('mark'),
        maskRegister(hostWord((MARK.kindMask | MARK.numberMask) >>> 0)),
        lookupSet(OWN_SERVICES),
      ]),
      ...masqueraded.ifSource(jumpTo('own_source')).map(({ comment, expressions }) => ({
        comment,
        expressions: [...toKeepingExit, ...matchInputInterface(DEVICES, '!='), ...expressions],
      })),
    ),
    // The host's own rules may still translate it, as they would on a routed line.
    beforeMasquerade: [
      ...atExit<NftRule>(...expectOwnPort, {
        comment: 'it keeps its source',
        expressions: [...matchCtLabel(LABEL.kept), accept],
      }),
      ...mapped.masquerade,
    ],
  };
}

import { standbyReason } from '../../../events/text/uplink-text.ts';
import { asFullMember, asOperator, asRoot, on, type Step, step } from '../../vocabulary/remedy.ts';
import { shellWord } from '../../vocabulary/text/shell-word.ts';
import type { Condition, Instance } from '../contract.ts';
import type { Facts, UplinkFacts } from '../facts.ts';
import { doctorOn } from '../steps.ts';

/** The log keeps it as the key of a condition, so it never changes. */
export const uplinkSubject = ({
  name,
  peer,
  isLocal,
}: Pick<UplinkFacts, 'name' | 'peer' | 'isLocal'>): string => (isLocal ? name : `${name} of peer ${peer}`);

/** By the code of a condition: the state of its uplink. */
export const UPLINK_STATES: Readonly<Record<string, UplinkFacts['state']>> = {
  'uplink-missing': 'down',
  'uplink-ignored': 'unknown',
  'uplink-down': 'down',
  'uplink-standby-down': 'down',
  'uplink-standby-in-use': 'carrying',
};

const isMissing = ({ reason_code }: UplinkFacts): boolean => reason_code === 'no_interface';
const isDown = (one: UplinkFacts): boolean => one.state === 'down' && !isMissing(one);

const UDP_PORTS = 'UDP 61000 and 51840';
const TCP_PORTS = 'TCP 8080 and 61000';
const openPorts = (ports: string) => (): Step =>
  step(`Open Arctic's ports on the uplink's router or firewall. The defaults are ${ports}.`);
const deviceOf = ({ name }: UplinkFacts): string => shellWord(name.split('@')[0] ?? name);

/** By the reason: the step on the host that has the uplink. */
const STEPS: Readonly<Partial<Record<string, (device: string) => Step>>> = {
  interface_down: (device) =>
    asRoot("Bring the interface up, by hand or in the host's network manager.", `ip link set ${device} up`),
  no_carrier: () => step("Check the uplink's cable, and check that its modem or router has power."),
  no_address: (device) =>
    step("Check the uplink's DHCP client or static address.", `ip address show ${device}`),
  no_default_route: (device) =>
    asRoot(
      `Add a default route over ${device} with a unique metric. If you use dhclient, set the metric ` +
        'in its configuration. Without a metric, dhclient does not add a second default route. ' +
        `Alternatively, name the gateway in the uplink setting: ${device}@GATEWAY.`,
    ),
  no_route: (device) =>
    step(
      'Check that the uplink has a route for the IP version (IPv4 or IPv6) that the peer uses.',
      `ip route show table all dev ${device}`,
    ),
  own_filter: (device) =>
    asRoot(`Find the output rule that blocks the agent's packets on ${device}.`, 'nft list ruleset'),
  reverse_filter: (device) =>
    asRoot(
      `If another uplink has the same address, set rp_filter=2 for ${device}. Otherwise, find the ` +
        "reverse path filter in your firewall's prerouting rules, and switch it to loose mode. In " +
        'firewalld, the setting is IPv6_rpfilter.',
      'nft list ruleset',
    ),
  stalled: (device) =>
    step(
      "Packets are stuck in the interface's transmit queue. Check the modem's signal, or restart the modem.",
      `tc -s qdisc show dev ${device}`,
    ),
  portal: () =>
    step(
      'The provider redirects traffic to a captive portal, for example because the SIM is out of data. ' +
        "Open any http:// page over the uplink, and follow the provider's instructions.",
    ),
  foreign: () =>
    step(
      "On this uplink, a different server responds at the peer's address. If the uplink has a proxy, " +
        "exclude the peer's address from it. Otherwise, check that the peer's address is correct.",
    ),
  filter: openPorts(`${TCP_PORTS}, and ${UDP_PORTS}`),
  size: () =>
    step('Ask the provider to fix the MTU of that uplink, or remove the filter that drops large packets.'),
  no_udp: openPorts(UDP_PORTS),
  no_tcp: openPorts(TCP_PORTS),
};

function stepsOf(one: UplinkFacts): readonly Step[] {
  const known = STEPS[one.reason_code ?? '']?.(deviceOf(one));
  if (one.isLocal)
    return [
      known ?? step('Packets leave this host, but no replies arrive. Check the uplink and its router.'),
    ];
  return known
    ? [on(one.peer, known)]
    : [
        doctorOn(one.peer),
        step("If the peer's uplink works, open Arctic's ports on that uplink's router or firewall."),
      ];
}

/** A limited member may change only its own uplinks. */
const changeUplinks = ({ isLocal }: UplinkFacts) => (isLocal ? asOperator : asFullMember);

const each =
  (
    holds: (one: UplinkFacts) => boolean,
    tell: (one: UplinkFacts, label: string, all: readonly UplinkFacts[]) => Instance,
  ) =>
  ({ uplinks }: Facts) =>
    uplinks?.filter(holds).map((one) => ({
      subject: uplinkSubject(one),
      about: { kind: 'peer', id: one.peerId, name: one.peer, uplink: one.name } as const,
      ...tell(one, uplinkSubject(one), uplinks),
    }));

const USAGE = 'See how much data the standby uplink has used.';

const common = { severity: 'warning', area: 'peers' } as const;

/** Traffic continues on the other uplinks, so only these conditions show that the reserve is gone. */
export const UPLINK_CONDITIONS: readonly Condition[] = [
  {
    ...common,
    code: 'uplink-missing',
    summary: 'The network interface of a configured uplink does not exist.',
    detect: each(isMissing, (one, label) => ({
      text: `uplink ${label} cannot be used: ${one.reason}.`,
      steps: [
        changeUplinks(one)(
          'Connect the device, or correct the list of uplinks.',
          `arctic peers update ${one.peerId} ${one.standby ? '--standby-uplinks' : '--uplinks'} UPLINKS`,
        ),
      ],
    })),
  },
  {
    ...common,
    code: 'uplink-down',
    summary: "An active uplink is down. 'arctic doctor' shows the reason and the matching fix.",
    detect: each(
      (one) => isDown(one) && !one.standby,
      (one, label) => ({ text: `uplink ${label} is down: ${one.reason}.`, steps: stepsOf(one) }),
    ),
  },
  {
    ...common,
    code: 'uplink-partial',
    summary: 'An uplink is only partly working: either TCP or UDP does not get through.',
    detect: each(
      ({ state, reason }) => state !== 'down' && reason !== null,
      (one, label) => ({ text: `uplink ${label} works only partially: ${one.reason}.`, steps: stepsOf(one) }),
    ),
  },
  {
    ...common,
    code: 'uplink-standby-down',
    summary: 'A standby uplink is down, so it cannot take over if the active uplinks fail.',
    detect: each(
      (one) => isDown(one) && one.standby,
      (one, label) => ({
        text: `the standby uplink ${label} is down, so it cannot take over if the active uplinks fail: ${one.reason}.`,
        steps: stepsOf(one),
      }),
    ),
  },
  {
    ...common,
    code: 'uplink-standby-in-use',
    summary: 'A standby uplink, which may be metered, is carrying traffic.',
    detect: each(
      ({ standby, state }) => standby && state === 'carrying',
      ({ isLocal, peerId }, label, all) => ({
        text: `the standby uplink ${label} carries traffic, because ${standbyReason(all.filter((one) => one.peerId === peerId))}.`,
        steps: [
          step('Fix one of the active uplinks. Traffic then moves back to that uplink automatically.'),
          isLocal
            ? asOperator(USAGE, 'arctic usage --by uplink')
            : asFullMember(USAGE, `arctic usage --by uplink --peer ${peerId}`),
        ],
      }),
    ),
  },
];

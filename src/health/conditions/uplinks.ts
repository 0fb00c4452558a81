import { standbyReason } from '../../../events/text/uplink-text.ts';
import type { Condition, Instance } from '../contract.ts';
import type { Facts, UplinkFacts } from '../facts.ts';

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
const openOnLine = (ports: string) => (): string =>
  `Open the agents' ports in the router or firewall of that line. By default these are ${ports}.`;
const deviceOf = ({ name }: UplinkFacts): string => name.split('@')[0] ?? name;

/** The step for a fault of one of this host's uplinks. */
const REMEDIES: Readonly<Partial<Record<string, (device: string) => string>>> = {
  interface_down: (device) =>
    `Bring it up in the host's network manager, or with 'ip link set ${device} up'.`,
  no_carrier: () => 'Check its cable, and the power of its modem or router.',
  no_address: (device) => `Check its DHCP client or its static address: 'ip address show ${device}'.`,
  no_default_route: (device) =>
    `Give it a default route with a metric of its own, or declare it as ${device}@GATEWAY. dhclient adds no second default route without a metric.`,
  no_route: (device) =>
    `Check that it has a route in the peer's address family: 'ip route show table all dev ${device}'.`,
  own_filter: (device) =>
    `Let the agent's packets leave by ${device}: read the output rules in 'nft list ruleset'.`,
  reverse_filter: (device) =>
    `Read the prerouting rules in 'nft list ruleset'. Make a reverse path filter loose; firewalld has IPv6_rpfilter for that. If another uplink has the same address, set rp_filter=2 for ${device}.`,
  stalled: (device) =>
    `Check the modem's signal, or restart it. 'tc -s qdisc show dev ${device}' shows the waiting packets.`,
  portal: () => "Open any http:// page over that line and follow the provider's page. A SIM may be used up.",
  foreign: () => "Exempt the peer's address from the proxy on that line, or correct that address.",
  filter: openOnLine(`${TCP_PORTS}, and ${UDP_PORTS}`),
  size: () => 'Have the provider mend the MTU of that line, or remove the filter that drops large packets.',
  no_udp: openOnLine(UDP_PORTS),
  no_tcp: openOnLine(TCP_PORTS),
};

function remedyOf(one: UplinkFacts): string {
  const step = REMEDIES[one.reason_code ?? '']?.(deviceOf(one));
  if (one.isLocal)
    return step ?? 'Packets leave this host, and nothing returns. Check the line and its router.';
  return step ?? "Run 'arctic doctor' on that peer. If its line works, open the agent's ports on it.";
}

const each =
  (
    holds: (one: UplinkFacts) => boolean,
    tell: (one: UplinkFacts, label: string, all: readonly UplinkFacts[]) => Instance,
  ) =>
  ({ uplinks }: Facts) =>
    uplinks
      ?.filter(holds)
      .map((one) => ({ subject: uplinkSubject(one), ...tell(one, uplinkSubject(one), uplinks) }));

const common = { severity: 'warning', area: 'peers', symptoms: [], dependsOn: [] } as const;

/** Traffic continues on the other uplinks, so only these conditions show that the reserve is gone. */
export const UPLINK_CONDITIONS: readonly Condition[] = [
  {
    ...common,
    code: 'uplink-missing',
    summary: 'A declared uplink does not exist on this host.',
    detect: each(isMissing, ({ reason, standby, peerId }, label) => ({
      text: `uplink ${label} cannot be used: ${reason}.`,
      remedy: `Connect the device, or correct the list with 'arctic peers update ${peerId} --${standby ? 'standby-' : ''}uplinks UPLINKS'.`,
    })),
  },
  {
    ...common,
    code: 'uplink-ignored',
    summary: 'A peer with uplinks runs a version without them.',
    detect: each(
      ({ isIgnored }) => isIgnored === true,
      ({ peerId }, label) => ({
        text: `uplink ${label} is ignored: that agent is older than v1.7.0, and uses only its default route.`,
        remedy: `Run 'arctic agent upgrade' there, or clear the uplinks with 'arctic peers update ${peerId} --uplinks= --standby-uplinks='.`,
      }),
    ),
  },
  {
    ...common,
    code: 'uplink-down',
    summary: 'An active uplink does not work.',
    detect: each(
      (one) => isDown(one) && !one.standby,
      (one, label) => ({ text: `uplink ${label} is down: ${one.reason}.`, remedy: remedyOf(one) }),
    ),
  },
  {
    ...common,
    code: 'uplink-partial',
    summary: 'An uplink passes only TCP or only UDP.',
    detect: each(
      ({ state, reason }) => state !== 'down' && reason !== null,
      (one, label) => ({ text: `uplink ${label} works only in part: ${one.reason}.`, remedy: remedyOf(one) }),
    ),
  },
  {
    ...common,
    code: 'uplink-standby-down',
    summary: 'A standby uplink could not take over.',
    detect: each(
      (one) => isDown(one) && one.standby,
      (one, label) => ({
        text: `the standby uplink ${label} could not take over: ${one.reason}.`,
        remedy: remedyOf(one),
      }),
    ),
  },
  {
    ...common,
    code: 'uplink-standby-in-use',
    summary: 'A metered standby uplink carries traffic.',
    detect: each(
      ({ standby, state }) => standby && state === 'carrying',
      ({ isLocal, peerId }, label, all) => ({
        text: `the standby uplink ${label} carries traffic, because ${standbyReason(all.filter((one) => one.peerId === peerId))}.`,
        remedy: `Repair an active uplink; traffic then returns by itself. 'arctic usage --by uplink${isLocal ? '' : ` --peer ${peerId}`}' shows the cost.`,
      }),
    ),
  },
];

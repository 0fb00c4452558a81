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

const checkLine = ({ isLocal }: UplinkFacts): string =>
  isLocal
    ? "Check the line and its router. A firewall on it must pass the agent's ports."
    : "Run 'arctic doctor' on that peer. If its line works, open the agent's ports on it.";

const each =
  (holds: (one: UplinkFacts) => boolean, tell: (one: UplinkFacts, label: string) => Instance) =>
  ({ uplinks }: Facts) =>
    uplinks?.filter(holds).map((one) => ({ subject: uplinkSubject(one), ...tell(one, uplinkSubject(one)) }));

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
      (one, label) => ({ text: `uplink ${label} is down: ${one.reason}.`, remedy: checkLine(one) }),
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
        remedy: checkLine(one),
      }),
    ),
  },
  {
    ...common,
    code: 'uplink-standby-in-use',
    summary: 'A metered standby uplink carries traffic.',
    detect: each(
      ({ standby, state }) => standby && state === 'carrying',
      ({ isLocal, peerId }, label) => ({
        text: `the standby uplink ${label} carries traffic, because no active path works.`,
        remedy: `Repair an active uplink; traffic then returns by itself. 'arctic usage --by uplink${isLocal ? '' : ` --peer ${peerId}`}' shows the cost.`,
      }),
    ),
  },
];

/** Uplinks and paths in words. Events, the CLI and the console share them. */

import { type Declared, uplinksOf } from '../../src/vocabulary/net/uplinks.ts';
import type { EventData } from '../catalogue.ts';
import { figureText } from '../line-test.ts';
import { megabitsText } from './throughput.ts';

/** `wan1, wan2, lte0 (standby)`. */
export const uplinksText = (declared: Declared): string =>
  uplinksOf(declared)
    .map(({ name, standby }) => (standby ? `${name} (standby)` : name))
    .join(', ') || 'none';

type Switch = EventData['peer.path_failed'];
export type Ends = Readonly<Switch['paths'][number]>;

/** `wan1`, `its fiber` for an uplink of the peer, or `wan1 to its fiber`. */
export const pathText = ({ uplink, peer_uplink }: Ends): string =>
  [uplink, peer_uplink && `its ${peer_uplink}`].filter(Boolean).join(' to ') || "the host's routing";

export const carryingText = ({ carrying }: Switch): string =>
  carrying.length === 0 ? 'no path is left' : `traffic uses ${carrying.map(pathText).join(', ')}`;

export const switchText = (data: Switch, peer: string, verb: string): string =>
  `path${data.paths.length === 1 ? '' : 's'} to peer ${peer} over ${data.paths.map(pathText).join(', ')} ${verb}: ${data.reason}; ${carryingText(data)}`;

/** `ready (standby)`. */
export const stateText = ({
  state,
  standby,
}: {
  readonly state: string;
  readonly standby: boolean;
}): string => (standby ? `${state} (standby)` : state);

export const roundTripText = (ms: number | null): string => (ms === null ? '-' : `${figureText(ms)} ms`);

/** A lower bound has a `>`. */
export const pathRateText = (
  line?: { readonly rate_mbps: number | null; readonly limit_found: boolean } | null,
): string => (line?.rate_mbps ? `${line.limit_found ? '' : '> '}${megabitsText(line.rate_mbps)}` : '-');

/** Why a standby carries, by the paths to a peer or by a host's uplinks. */
export function standbyReason(
  all: readonly { readonly standby: boolean; readonly state: string; readonly reason_code?: string }[],
): string {
  const lacks = all
    .filter(({ standby, state }) => !standby && state === 'carrying')
    .map((one) => one.reason_code);
  if (lacks.includes('no_tcp')) return 'no active path passes TCP';
  return lacks.includes('no_udp')
    ? 'no active path passes UDP'
    : lacks.length > 0
      ? 'the active paths fail for some traffic'
      : 'no active path works';
}

/** Tells whether a service with `--no-standby` can use an exit. Pure. */
import type { Phase } from '../engines/contract.ts';
import type { Path } from '../paths/contract.ts';
import type { Plane } from './choose-exit.ts';

export type UplinkPath = Pick<Path, 'standby' | 'state' | 'transports'>;

export const STANDBY_ONLY_REASON = 'the service has --no-standby, and no active path to the exit works';

/**
 * The best kind of path that one plane has to an exit. `none`: the active paths are down, and no standby has replied since.
 * An active path counts until it is known to be down.
 */
export function bestPathKind(
  paths: readonly UplinkPath[],
  plane: Plane,
  mayUseKcp: boolean,
): 'active' | 'standby' | 'none' {
  const isDown = ({ state, transports }: UplinkPath): boolean => {
    const kcp: Phase | undefined = mayUseKcp && plane === 'tcp' ? transports.kcp : undefined;
    return state === 'down' || (transports[plane] === 'down' && kcp !== 'up');
  };
  const standbys = paths.filter(({ standby }) => standby);
  if (standbys.length === 0 || paths.some((one) => !one.standby && !isDown(one))) return 'active';
  return standbys.some((one) => one.state === 'carrying' && !isDown(one)) ? 'standby' : 'none';
}

/** What the agent needs of its host before anything else runs. */
import { accessSync, constants, mkdirSync } from 'node:fs';
import { hasNetAdmin } from '../health/host.ts';
import type { Settings } from '../settings.ts';
import { ArcticError } from '../vocabulary/errors.ts';

/** Makes the data and configuration directories (0700) and checks that they can be used. CONFIG_DIR may be root's. */
export function prepareDirectories(settings: Pick<Settings, 'dataDir' | 'configDir'>): void {
  for (const [name, path, access] of [
    ['DATA_DIR', settings.dataDir, constants.R_OK | constants.W_OK | constants.X_OK],
    ['CONFIG_DIR', settings.configDir, constants.X_OK],
  ] as const) {
    try {
      mkdirSync(path, { recursive: true, mode: 0o700 });
      accessSync(path, access);
    } catch (error) {
      const reason = error instanceof Error && 'code' in error ? String(error.code) : String(error);
      throw new ArcticError(
        'UNAVAILABLE',
        `${name} ${path} cannot be used (${reason}); it must be a directory that this agent can write, on a file system with space.`,
        [],
        { cause: error },
      );
    }
  }
}

/** No space on the disk; an address that this host does not have yet (DHCP, VRRP). */
const PASSING = /^(ENOSPC|EDQUOT|SQLITE_FULL|SQLITE_IOERR_SHMSIZE|EADDRNOTAVAIL)$/;

/** Whether what kept the agent from starting may be over later without a word to the agent, so that trying again has a point. */
export const mayPass = (error: unknown): boolean =>
  error instanceof Error && (('code' in error && PASSING.test(String(error.code))) || mayPass(error.cause));

/** Refuses to start without CAP_NET_ADMIN: nothing the agent is for would work. */
export function requireNetAdmin(): void {
  if (hasNetAdmin()) return;
  throw new ArcticError(
    'FORBIDDEN',
    'the agent needs CAP_NET_ADMIN to write firewall rules and interfaces; start it as root or by its systemd unit (systemctl start arctic).',
  );
}

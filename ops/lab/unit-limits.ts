/** What the systemd unit forbids an agent, forbidden without systemd. */
import { readFileSync } from 'node:fs';
import { compileTool } from './build-tools.ts';

const UNIT = new URL('../systemd/arctic.service', import.meta.url);

/** linux/socket.h */
const FAMILIES: Readonly<Record<string, number>> = {
  AF_UNIX: 1,
  AF_INET: 2,
  AF_INET6: 10,
  AF_NETLINK: 16,
  AF_PACKET: 17,
};

/** Lines that are imposed as they stand, with the one value `confine` knows. */
const IMPOSED: Readonly<Record<string, string>> = {
  NoNewPrivileges: 'yes',
  ProtectSystem: 'strict',
  ProtectControlGroups: 'yes',
  RestrictNamespaces: 'yes',
  LockPersonality: 'yes',
};

/** Lines that forbid nothing, or what a lab cannot do without: the sources may lie under /root, the lab itself under /tmp. */
const LEFT_OUT =
  /^(Type|ExecStart|ExecStopPost|EnvironmentFile|FileDescriptorStoreMax|SyslogIdentifier|Restart\w*|Timeout\w*|Watchdog\w*|Limit\w*|UMask|ProtectHome|PrivateTmp|ProtectKernelModules)$/;

/** Tried under systemd itself, in test/e2e/package/. */
const NEED_SYSTEMD = /^(SystemCall\w*|ProtectKernelLogs|RestrictRealtime|RestrictSUIDSGID)$/;

/**
 * The start of a command line that puts the unit's limits on the rest of it. `writable` stands for ReadWritePaths. Throws on a
 * line it does not know, so that no new limit goes untried.
 */
export async function unitLimits(
  writable: readonly string[],
  unit = readFileSync(UNIT, 'utf8'),
): Promise<string[]> {
  const service = /^\[Service\]\n(.*?)^\[/ms.exec(unit)?.[1] ?? '';
  const lines = [...service.matchAll(/^(\w+)=(.*)$/gm)].map(([, name = '', value = '']) => ({ name, value }));
  const words = (name: string): readonly string[] =>
    lines.find((line) => line.name === name)?.value.split(' ') ?? [];
  for (const { name, value } of lines) {
    const known =
      LEFT_OUT.test(name) ||
      NEED_SYSTEMD.test(name) ||
      IMPOSED[name] === value ||
      ['AmbientCapabilities', 'CapabilityBoundingSet', 'RestrictAddressFamilies', 'ReadWritePaths'].includes(
        name,
      );
    if (!known) throw new Error(`the lab cannot impose ${name}=${value} of the unit: see ops/lab/confine.c`);
  }
  const families = words('RestrictAddressFamilies').map((name) => {
    const number = FAMILIES[name];
    if (number === undefined) throw new Error(`RestrictAddressFamilies= of the unit: what is ${name}?`);
    return number;
  });
  const capabilities = words('CapabilityBoundingSet').map((name) => `+${name.slice(4).toLowerCase()}`);
  return [
    await compileTool('confine'),
    families.join(','),
    writable.join(':'),
    'setpriv',
    '--no-new-privs',
    '--bounding-set',
    ['-all', ...capabilities].join(','),
  ];
}

import type { Kernel, WantedSysctl } from '../../kernel/contract.ts';

/**
 * Kernel parameters of a service's interface, so that the host it is made on, which mostly has an address in the same network,
 * goes on as before. They go with the interface: nothing has to be put back.
 */
const PARAMETERS: readonly {
  readonly family: 'ipv4' | 'ipv6';
  readonly name: string;
  readonly value: string;
}[] = [
  // It answers for its own address. Linux answers on every interface for all that the host has.
  { family: 'ipv4', name: 'arp_ignore', value: '1' },
  // Nor does it ask in the name of another address: neighbours learn from questions too.
  { family: 'ipv4', name: 'arp_announce', value: '2' },
  // The host's own way to the clients is by its own interface, so a strict filter would drop what they send to this one.
  { family: 'ipv4', name: 'rp_filter', value: '2' },
  // Without it, deleting the old address also deletes a new one of the same network.
  { family: 'ipv4', name: 'promote_secondaries', value: '1' },
  // A redirect sent during an outage would make clients bypass the service for minutes after it.
  { family: 'ipv4', name: 'send_redirects', value: '0' },
  // Routers advertise to the host, which would get a second default route, and addresses nobody asked for.
  { family: 'ipv6', name: 'accept_ra', value: '0' },
];

const ALL_FILTER = 'net.ipv4.conf.all.rp_filter';
const STRICT = '1';

export type Parameter = WantedSysctl;

export type ObservedParameters = ReadonlyMap<string, string | undefined>;

const parametersOf = (device: string): readonly Parameter[] =>
  PARAMETERS.map(({ family, name, value }) => ({
    key: `net.${family}.conf.${device}.${name}`,
    value,
    inherits: `net.${family}.conf.default.${name}`,
  }));

async function readParameters(
  { read }: Pick<Kernel['sysctl'], 'read'>,
  devices: readonly string[],
): Promise<ObservedParameters> {
  const keys = [ALL_FILTER, ...devices.flatMap(parametersOf).map(({ key }) => key)];
  const observed = new Map<string, string | undefined>();
  for (const key of devices.length === 0 ? [] : keys) observed.set(key, await read(key));
  return observed;
}

/** Pure. What has to be set on a device; a parameter that this kernel does not have is not missed. */
export const wrongParameters = (device: string, observed: ObservedParameters): readonly Parameter[] =>
  parametersOf(device).filter(({ key, value }) => {
    const now = observed.get(key);
    if (now === undefined || now === value) return false;
    // The higher of `all` and the device's own is in force, and only the strict filter is in the way.
    return (
      !key.endsWith('.rp_filter') || now === STRICT || (now === '0' && observed.get(ALL_FILTER) === STRICT)
    );
  });

/** A parameter that cannot be written is left out, like one that this kernel does not have. */
export async function observeParameters(
  sysctl: Kernel['sysctl'],
  devices: readonly string[],
): Promise<ObservedParameters> {
  const observed = new Map(await readParameters(sysctl, devices));
  const wrong = devices.flatMap((device) => wrongParameters(device, observed));
  const attainable = new Set(await sysctl.attainable('network', wrong));
  for (const one of wrong) if (!attainable.has(one)) observed.delete(one.key);
  return observed;
}

/** For a device that was just made. */
export async function setParameters(sysctl: Kernel['sysctl'], device: string): Promise<void> {
  const wrong = wrongParameters(device, await readParameters(sysctl, [device]));
  for (const { key, value } of wrong) if (await sysctl.isWritable(key)) await sysctl.write(key, value);
}

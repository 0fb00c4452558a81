/** Writes the IPv4 parameters of a device over netlink where /proc/sys is read-only. CAP_NET_ADMIN permits both ways. */
import { KernelError, type PlainSysctl, type Rtnetlink } from './contract.ts';

/** IPV4_DEVCONF_* of linux/ip.h, for the parameters that the agent's own devices need. */
const NUMBERS = new Map([
  ['send_redirects', 6],
  ['rp_filter', 8],
  ['arp_announce', 18],
  ['arp_ignore', 19],
  ['promote_secondaries', 20],
]);

function parse(key: string): { readonly device: string; readonly number: number } | undefined {
  const [, device, name = ''] = /^net\.ipv4\.conf\.(?!all\.|default\.)([^.]+)\.(\w+)$/.exec(key) ?? [];
  const number = NUMBERS.get(name);
  return device && number ? { device: device.replaceAll('/', '.'), number } : undefined;
}

export function withDeviceSysctls(files: PlainSysctl, rt: Pick<Rtnetlink, 'links' | 'setLink'>): PlainSysctl {
  return {
    read: files.read,
    isWritable: async (key) => parse(key) !== undefined || files.isWritable(key),
    async write(key, value) {
      const parameter = parse(key);
      if (parameter === undefined || (await files.isWritable(key))) return files.write(key, value);
      const link = (await rt.links()).find(({ name }) => name === parameter.device);
      if (link === undefined) throw new KernelError('ENOENT', 2, `sysctl ${key}`, 'the device is gone');
      await rt.setLink(link.index, { ipv4Parameter: { number: parameter.number, value: Number(value) } });
    },
  };
}

/**
 * Two modems may hand out the same address. With `rp_filter=1` a rule leads the filter's lookup for that address to one uplink
 * (reconcilers/uplinks/tables.ts), so the kernel drops the answers on the other.
 */
import { UPLINK_TABLES } from '../../projections/desired/marks.ts';
import type { Rtnetlink } from '../kernel/contract.ts';

export async function isFilteredForItsAddress(
  rt: Pick<Rtnetlink, 'links' | 'addresses' | 'rules' | 'routes'>,
  device: string,
): Promise<boolean> {
  const index = (await rt.links()).find(({ name }) => name === device)?.index;
  if (index === undefined) return false;
  const own = (await rt.addresses(index)).map(({ cidr }) => cidr.replace(/\d+$/, '32'));
  const rule = (await rt.rules('ipv4')).find(
    ({ table, source = '', iif, sourcePort }) =>
      UPLINK_TABLES.includes(table) && iif === 'lo' && sourcePort === undefined && own.includes(source),
  );
  if (rule === undefined) return false;
  return !(await rt.routes({ family: 'ipv4', table: rule.table })).some(({ oif }) => oif === index);
}

/** Downloads through services of different classes, as works of the lines benchmark. */
import { ipBatch } from '../../lab/namespaces.ts';
import { addService } from '../tcp-lab.ts';
import { ENTRY, LOAD_PORT, type Sites } from './sites.ts';
import type { Figures, Work } from './works.ts';

/** Each class has the eight host numbers from this one. The client 10.91.1.N downloads from the server 10.91.3.N. */
const FIRST_HOST = { high: 16, normal: 24, low: 32 } as const;
type Group = readonly [serviceClass: keyof typeof FIRST_HOST, clients: number];

const hostsOf = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, at) => first + at);

async function addClasses({ lab, cluster, way }: Sites): Promise<void> {
  const hosts = Object.values(FIRST_HOST).flatMap((first) => hostsOf(first, 8));
  await ipBatch(
    hosts.map((host) => `address add 10.91.3.${host}/24 dev eth0`),
    lab.host('server').namespace,
  );
  await ipBatch(
    hosts.flatMap((host) => [
      `address add 10.91.1.${host}/24 dev eth0`,
      `route add 10.91.3.${host} via ${ENTRY} src 10.91.1.${host}`,
    ]),
    lab.host('client').namespace,
  );
  if (cluster === undefined) return;
  for (const [name, first] of Object.entries(FIRST_HOST))
    await addService(cluster, way, `10.91.3.${first}/29`, { name, traffic_class: name });
}

/** One download for each client. The rate leaves out the first third of the time. */
async function downloads(sites: Sites, [serviceClass, clients]: Group, seconds: number) {
  const loads = await Promise.all(
    hostsOf(FIRST_HOST[serviceClass], clients).map((host) =>
      sites.loadAt([`10.91.3.${host}`, LOAD_PORT], 'down', 1, seconds, seconds / 3),
    ),
  );
  const sum = (field: 'mbit' | 'errors'): number => loads.reduce((total, load) => total + load[field], 0);
  return { mbit: sum('mbit'), errors: sum('errors') };
}

const work = (title: string, run: Work['run']): Work => ({
  title,
  skips: ['kcptun', 'api-port'],
  prepare: addClasses,
  run,
});

const share = (title: string, first: Group, second: Group): Work =>
  work(title, async (sites, seconds): Promise<Figures> => {
    const [one, many] = await Promise.all([
      downloads(sites, first, seconds),
      downloads(sites, second, seconds),
    ]);
    const mbit = one.mbit + many.mbit;
    return { 'down, Mbit/s': mbit, 'share of the one': one.mbit / mbit, errors: one.errors + many.errors };
  });

export const CLASS_LOADS: Readonly<Record<string, Work>> = {
  'beside-low': share('1 normal client beside 8 low clients', ['normal', 1], ['low', 8]),
  'low-alone': work('8 low clients alone', async (sites, seconds) => {
    const { mbit, errors } = await downloads(sites, ['low', 8], seconds);
    return { 'down, Mbit/s': mbit, 'share of the link': mbit / sites.link.rateMbit, errors };
  }),
  high: share('1 high client beside 8 normal clients', ['high', 1], ['normal', 8]),
};

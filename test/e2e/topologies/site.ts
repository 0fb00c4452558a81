/** Sites with an agent, a LAN host and a line each, and the steps of a test on them. Sites go by their agent's name. */
import type { Test } from 'tap';
import type { Line } from '../../../ops/lab/nat.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import type { Finding } from '../../../src/health/contract.ts';
import { type ClusterOptions, callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { type Protocol, sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';

/** Findings about the lab's settings and the machine that runs it. */
const OF_THE_LAB = ['clock-not-synchronised', 'host-disk-low', 'no-backup'];

export const within = <T>(what: string, probe: () => Promise<T | undefined | false>): Promise<T> =>
  eventually(what, probe, 90_000);

/** The sites are joined unless `join` is false. The lab is removed with the test. */
export async function createSites(
  t: Pick<Test, 'teardown'>,
  lines: Readonly<Record<string, Line>>,
  { echoes = true, ...options }: ClusterOptions & { readonly echoes?: boolean } = {},
) {
  const names = Object.keys(lines);
  const cluster = await createCluster({ ...options, agents: names, lines });
  const { lab } = cluster;
  t.teardown(() => lab.destroy());
  if (echoes) await Promise.all(names.map((site) => startSourceEcho(lab, lanHostOf(names, site))));

  const memberOf = (site: string) => cluster.member(names.indexOf(site));
  const idOf = (site: string) => memberOf(site).identity.peer_id;
  const lanOf = (site: string) => {
    const host = lab.host(lanHostOf(names, site));
    const inLan = (last: string) => host.address.ipv4.replace(/\d+$/, last);
    return { host: host.name, address: host.address.ipv4, gateway: inLan('1'), network: inLan('0/24') };
  };
  /** The parsed answer of a site's API. Throws for a refusal. */
  const call = async (site: string, method: string, path: string, body?: unknown) =>
    JSON.parse((await callerOf(memberOf(site))(method, path, body)) || 'null');
  /** Asks the LAN host of `to` once. The result is the source address that it saw. */
  const send = (from: string, to: string, protocol: Protocol) =>
    sourceSeen(lab, lanOf(from).host, lanOf(to).address, protocol);
  const arctic = (site: string, ...argv: string[]) => operator(cluster, names.indexOf(site))(...argv);

  return {
    ...cluster,
    names,
    memberOf,
    idOf,
    lanOf,
    call,
    send,
    arctic,
    /** The warnings and faults that doctor still finds on a site after a while. */
    async complaints(site: string): Promise<readonly string[]> {
      let found: string[] = ['doctor has not answered'];
      const isClean = async () => {
        const { findings } = JSON.parse((await arctic(site, 'doctor', '--json')).stdout) as {
          findings: Finding[];
        };
        found = findings
          .filter(({ code, severity }) => severity !== 'info' && !OF_THE_LAB.includes(code))
          .map(({ code, text }) => `${code}: ${text}`);
        return found.length === 0;
      };
      await eventually('doctor finds nothing', isClean, 45_000).catch(() => {});
      return found;
    },
    /** Makes the service `FROM-to-TO` with a route to the LAN of each of `towards`. The result is its path in the API. */
    async addService(from: string, to: string, settings: object = {}, towards: readonly string[] = [to]) {
      await within(`${from} knows ${to}`, () => call(from, 'GET', `/v1/peers/${idOf(to)}`));
      const service = {
        name: `${from}-to-${to}`,
        target_peer_id: idOf(to),
        on_failure: 'direct',
        ...settings,
      };
      const path = `/v1/services/${(await call(from, 'POST', '/v1/services', service)).id}`;
      const routes = towards.map((site) => ({ priority: 100, dest_cidr: lanOf(site).network }));
      await call(from, 'POST', `${path}/routes`, { routes });
      return path;
    },
    /** Waits until traffic between the two LAN hosts arrives from the agent of `to`, as only carried traffic does. */
    carries: (from: string, to: string, protocol: Protocol) =>
      within(
        `${protocol} is carried from ${from} to ${to}`,
        async () => (await send(from, to, protocol)) === lanOf(to).gateway,
      ),
  };
}

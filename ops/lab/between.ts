/** Delay, loss or a cut between two sites. The traffic of both with all other sites stays as it is. */
import { compileTool } from './build-tools.ts';
import { emulatorArguments, type Lab, type LinkOptions } from './lab.ts';
import { ipBatch, namespacePath } from './namespaces.ts';
import { providerDevice } from './topology.ts';

/** The core's device towards a site, and the networks in which other sites reach its gateway. */
export function seenFromCore(lab: Lab, agents: readonly string[], site: string) {
  const device = providerDevice(agents.indexOf(site), 0);
  const provider = lab.host('core').interfaces.find(({ name }) => name === device);
  if (provider === undefined) throw new Error(`${site} has no line of its own to the core`);
  return {
    device,
    ipv4: provider.ipv4.replace(/\d+$/, '0/24'),
    ipv6: lab.host(site).address.ipv6.replace(/\d+$/, '/64'),
  };
}

let detours = 0;

/** Starts an emulator with both ends in the core, which routes a packet again when it leaves the emulator. */
async function startDetour(lab: Lab, link: LinkOptions): Promise<string[]> {
  const { namespace } = lab.host('core');
  const tables = [++detours, ++detours].map((number) => 1_000 + number);
  const devices = tables.flatMap((table) => [namespacePath(namespace), `detour${table}`]);
  const emulator = await compileTool('linkemulator');
  await lab.spawn('core', [emulator, ...devices, ...emulatorArguments(link)]).prints(/ready/);
  const commands = tables.flatMap((table) => [
    `link set detour${table} up`,
    ...['0.0.0.0/0', '::/0'].map((all) => `route add ${all} dev detour${table} table ${table}`),
  ]);
  await ipBatch(commands, namespace);
  return tables.map((table) => `lookup ${table}`);
}

/** A later call overrides an earlier one, until its result is called. "Up" leads from the first site to the second. */
export async function setBetween(
  lab: Lab,
  agents: readonly string[],
  sites: readonly [string, string],
  link: LinkOptions | 'cut',
): Promise<() => Promise<unknown>> {
  const [a, b] = [seenFromCore(lab, agents, sites[0]), seenFromCore(lab, agents, sites[1])];
  const [up, down] = link === 'cut' ? ['blackhole', 'blackhole'] : await startDetour(lab, link);
  const change = (verb: string) => {
    const commands = (['ipv4', 'ipv6'] as const).flatMap((family) => [
      `ip -${family.at(-1)} rule ${verb} iif ${a.device} to ${b[family]} ${up}`,
      `ip -${family.at(-1)} rule ${verb} iif ${b.device} to ${a[family]} ${down}`,
    ]);
    return lab.exec('core', ['sh', '-ec', commands.join('\n')]);
  };
  await change('add');
  return () => change('delete');
}

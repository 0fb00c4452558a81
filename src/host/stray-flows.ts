/** Finds traffic that this host forwards only because Arctic has turned forwarding on, and that the guard would refuse. */
import type { Kernel, TrackedFlow } from '../kernel/contract.ts';
import { textOfAddress } from '../kernel/rt/cidr.ts';
import type { SysctlMemory } from '../reconcilers/contract.ts';
import { readOwnForwarding } from '../reconcilers/firewall/own-forwarding.ts';
import { LABEL } from '../rules/state.ts';

/** Each costs two route lookups. */
const MAX_FLOWS = 1_000;
const OF_ARCTIC: readonly number[] = [LABEL.carried, LABEL.opener, LABEL.answerer, LABEL.dial];

const isUntranslated = ({ source, destination, answeredBy, answeredTo }: TrackedFlow): boolean =>
  answeredBy === destination && answeredTo === source;

/** One such flow, as text. */
export async function findStrayFlow(kernel: Kernel, memory: SysctlMemory): Promise<string | undefined> {
  const forwarding = await readOwnForwarding(kernel, memory);
  if (forwarding === undefined) return undefined;
  const { families, guests } = forwarding;
  const names = new Map((await kernel.rt.links()).map(({ index, name }) => [index, name]));
  const isChosen = (flow: TrackedFlow) =>
    flow.isAnswered &&
    families.includes(flow.family) &&
    isUntranslated(flow) &&
    !flow.labels.some((label) => OF_ARCTIC.includes(label));
  const flows = [...(await kernel.flows.find(isChosen, 'tcp')), ...(await kernel.flows.find(isChosen))];
  const interfaceTo = async (address: string) => {
    const route = await kernel.rt.routeTo(address);
    const name = route?.type === 'unicast' ? names.get(route.oif ?? 0) : undefined;
    return name === undefined || guests.includes(name) ? undefined : name;
  };
  for (const flow of flows.slice(0, MAX_FLOWS)) {
    const [source = '', destination = ''] = [flow.source, flow.destination].map(textOfAddress);
    const [from, to] = [await interfaceTo(source), await interfaceTo(destination)];
    if (from && to && from !== to) return `${source} on ${from} to ${destination} on ${to}`;
  }
  return undefined;
}

/** Adds stand-in branches to a lab: their events to the log of its stopped hub, and a namespace for each behind its `core`. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { AnyNewEvent } from '../../../../events/envelope.ts';
import type { Log } from '../../../../events/log/contract.ts';
import { createSigner } from '../../../../events/proof/ed25519.ts';
import { SYSTEM } from '../../../../src/gossip/machine/core.ts';
import { atOnce } from '../../../../src/scheduling/slices.ts';
import { readVersion } from '../../../../src/version.ts';
import type { PeerId } from '../../../../src/vocabulary/brand.ts';
import { systemClock as clock, systemRandom as random } from '../../../../src/vocabulary/clock.ts';
import { createIds, newCorrelationId } from '../../../../src/vocabulary/ids.ts';
import { closedBranch, networkOfBranch } from '../../../../test/closed-branches.ts';
import { createMemoryLog } from '../../../../test/simulation/memory-log.ts';
import { type Lab, type LabProcess, until } from '../../../lab/lab.ts';
import { addNamespaces, ipBatch } from '../../../lab/namespaces.ts';
import { execIn } from '../../../lab/process.ts';
import { LIMIT_MS } from '../arctic.ts';
import { type Crowd, PORTS, SERVICE_MARK, type Shop } from './contract.ts';

const PROGRAM = fileURLToPath(new URL('./crowd-process.ts', import.meta.url));
/** The addresses that `closedBranch` gives. */
const LINES = '198.19.0.0/16';
const PER_PROCESS = 125;
/** Both ends of each line. The kernel limits the learned neighbors of all namespaces together, so these are permanent. */
const MAC = '02:00:00:00:00:01';

type Wired = Shop & { readonly name: string; readonly ip: string };

/** The admission of a branch, and the chain of its own that a join leaves. Gives the seed of its key, and its address. */
function enroll(log: Log, number: number): { readonly seed: string; readonly ip: string } {
  const ids = createIds({ clock, random });
  const context = { actor: SYSTEM, correlationId: newCorrelationId(ids) };
  const seed = random.bytes(32);
  const drafts = closedBranch(number, undefined, ids, { ...random, bytes: () => seed }).map((draft) =>
    draft.type === 'peer.limited' ? { ...draft, data: { ...draft.data, last_seq: 1 } } : draft,
  );
  const [admitted, limited] = log.append(drafts, context);
  const [founder] = log.read({ types: ['peer.registered'], limit: 1 });
  if (admitted?.type !== 'peer.admitted' || founder?.type !== 'peer.registered')
    throw new Error('no admission');
  const [entity, { address }] = [admitted.entity as PeerId, admitted.data];
  const signer = createSigner(seed);
  const own = createMemoryLog({ origin: entity }, { signer, clock, random });
  for (const draft of [
    { type: 'peer.registered', entity, data: { ...founder.data, ...admitted.data, version: readVersion() } },
    { type: 'peer.limit_accepted', entity, data: { limit: limited?.id } },
  ])
    own.append([draft as AnyNewEvent], context);
  const outcome = atOnce(log.receiving(entity, signer.publicKey, own.events));
  if (outcome.kind !== 'appended') throw new Error(`the hub refuses a stand-in: ${JSON.stringify(outcome)}`);
  return { seed: Buffer.from(seed).toString('hex'), ip: address.replace(/:\d+$/, '') };
}

/** The gateway's own TCP to the hub's network comes back by loopback, and goes to the relay there. */
const capture = (hubNetwork: string): string => `table ip capture {
  chain output { type route hook output priority mangle; ip daddr ${hubNetwork} meta l4proto tcp meta mark set ${SERVICE_MARK}; }
  chain prerouting { type filter hook prerouting priority mangle; meta mark ${SERVICE_MARK} meta l4proto tcp tproxy to :${PORTS.listener}; }
  chain input { type filter hook input priority mangle; meta mark ${SERVICE_MARK} meta mark set meta mark or 0x00f00000; }
}`;

async function wire(lab: Lab, shops: readonly Wired[], hubNetwork: string): Promise<void> {
  const providerOf = (ip: string) => ip.replace(/\d+$/, (last) => `${Number(last) - 1}`);
  const end = (name: string, own: string, other: string) => [
    `address add ${own}/30 dev ${name}`,
    `link set ${name} addrgenmode none`,
    `link set ${name} up`,
    `neighbour add ${other} lladdr ${MAC} dev ${name} nud permanent`,
  ];
  const sysctls = { 'net.ipv4.tcp_fwmark_accept': '1' };
  await addNamespaces(Object.fromEntries(shops.map(({ namespace }) => [namespace, sysctls])));
  await ipBatch(
    shops.flatMap(({ name, namespace, ip }) => [
      `link add ${name} address ${MAC} type veth peer name wan0 address ${MAC} netns ${namespace}`,
      ...end(name, providerOf(ip), ip),
    ]),
    lab.host('core').namespace,
  );
  for (const { namespace, address, ip } of shops) {
    const input = [
      'link set lo up',
      `address add ${address}/32 dev lo`,
      ...end('wan0', ip, providerOf(ip)),
      `route add default via ${providerOf(ip)}`,
      `rule add fwmark ${SERVICE_MARK} lookup 100`,
      'route add local default dev lo table 100',
    ].join('\n');
    await execIn(namespace, ['sh', '-c', 'ip -batch - && nft "$0"', capture(hubNetwork)], { input });
  }
}

/** Resolves once all of them run. */
export async function addStandIns(
  lab: Lab,
  log: Log,
  count: number,
  hubNetwork: string,
): Promise<readonly Shop[]> {
  const all = Array.from(
    { length: count },
    (_, number): Wired => ({
      ...enroll(log, number),
      name: `shop${number}`,
      address: networkOfBranch(number).replace('0/24', '2'),
      namespace: `${lab.prefix}-shop${number}`,
    }),
  );
  const events = log.read({}).filter(({ stream }) => stream === 'config');
  // As behind NAT. Without their hub the branches would otherwise shake hands with each other, and starve its start.
  await ipBatch([`rule add from ${LINES} to ${LINES} prohibit`], lab.host('core').namespace);
  const processes: LabProcess[] = [];
  for (let first = 0; first < count; first += PER_PROCESS) {
    const crowd = { shops: all.slice(first, first + PER_PROCESS), events, hubNetwork } satisfies Crowd;
    await wire(lab, crowd.shops, hubNetwork);
    const file = join(lab.directory, `crowd-${first}.json`);
    writeFileSync(file, JSON.stringify(crowd));
    processes.push(lab.spawn('core', [process.execPath, '--import=tsx', '--no-warnings', PROGRAM, file]));
  }
  for (const one of processes)
    await until('the stand-ins', LIMIT_MS, () => {
      if (!one.running) throw new Error(`the stand-ins have ended:\n${one.output()}`);
      return one.output().includes('ready');
    });
  return all;
}

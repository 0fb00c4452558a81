/** A router whose tables follow a log, with a probe that shows what the kernel does with each packet. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import type { LocalNetwork } from '../../../projections/desired/local-networks.ts';
import { createProjections } from '../../../projections/runner.ts';
import { choiceData } from '../../../src/commands/route-choice.ts';
import { hostWord } from '../../../src/kernel/nft/expressions.ts';
import { elementNames } from '../../../src/reconcilers/nftables/element-names.ts';
import { createTables } from '../../../src/reconcilers/nftables/tables.ts';
import { BEFORE_GUARD } from '../../../src/rules/hooks.ts';
import { type RouteMaps, routeMaps } from '../../../src/rules/shared/route-maps.ts';
import { canonicalFrame } from '../../../src/rules/shared/table-frame.ts';
import { marksOfServices } from '../../../src/rules/tunnel/desired.ts';
import { SECOND_LOOK, TUNNEL_TABLE } from '../../../src/rules/tunnel/table.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { type AnyChoice, isNarrowed } from '../../../src/vocabulary/net/route-choice.ts';
import { History, id, peer } from '../../unit/projections/history.ts';
import { MemoryLog } from '../../unit/projections/memory-log.ts';
import { desiredIn } from '../../unit/reconcilers/kernel-reconcilers.ts';
import { VirtualClock } from '../../unit/reconcilers/virtual-clock.ts';
import { compileTunnelRuleset } from '../rules/compile.ts';
import { firewallOf, makeLab } from './lab.ts';
import { UNTRACKED_HOPS } from './packets.ts';

export const SERVICES = [2, 3, 4, 5];
export const HERE = peer(1);

/** A packet is known by its length. The probe notes its mark and removes it, so the guard acts as without an agent. */
export const PROBE = `table inet probe {
  set marked { typeof meta length . meta mark; flags dynamic; }
  set passed { typeof meta length . meta mark; flags dynamic; }
  chain untracked { type filter hook prerouting priority -500; ip ttl ${UNTRACKED_HOPS} notrack; ip6 hoplimit ${UNTRACKED_HOPS} notrack; }
  chain captured { type filter hook prerouting priority ${BEFORE_GUARD}; iifname lan0 meta length >= 200 add @marked { meta length . meta mark } meta mark set 0; }
  chain leaving { type filter hook postrouting priority 2000; iifname lan0 meta length >= 200 add @passed { meta length . meta mark } drop; }
}`;
const SEND = `
import socket, sys
sockets = {4: socket.socket(socket.AF_INET, socket.SOCK_RAW, 255), 6: socket.socket(socket.AF_INET6, socket.SOCK_RAW, 255)}
for start, length in (word.split(',') for word in sys.argv[1:]):
    packet = bytes.fromhex(start).ljust(int(length), bytes(1))
    sockets[packet[0] >> 4].sendto(packet, ('10.1.0.1' if packet[0] >> 4 == 4 else 'fd01::1', 0))`;

export async function makeHost(t: Test) {
  const lab = await makeLab(t);
  const [log, history] = [new MemoryLog(), new History()];
  const projections = createProjections({ localPeer: HERE }, { log, clock: new VirtualClock() });
  projections.start();
  for (const n of [1, ...SERVICES]) history.member(n);
  for (const n of SERVICES)
    history.service(HERE, n, HERE, peer(n), { on_failure: n % 2 ? 'reject' : 'direct' });
  const state = { networks: [] as readonly LocalNetwork[] };
  const desired = desiredIn(projections, { current: () => state.networks, onChanged: () => () => undefined });
  const firewall = firewallOf(lab);
  const tables = createTables([TUNNEL_TABLE], SECOND_LOOK, {
    nft: lab.kernel.nft,
    pause: async () => undefined,
  });
  let maps: RouteMaps = new Map();
  let [appended, added] = [0, 0];
  const parts = () => ({
    firewall: desired.part('firewall'),
    iptun: desired.part('iptun'),
    tproxy: desired.part('tproxy'),
  });

  function add(
    service: number,
    priority: number,
    source_cidr: string | null,
    dest_cidr: string | null,
    choice: AnyChoice,
  ) {
    added += 1;
    const data = { service_id: id('svc', service), number: added, priority, source_cidr, dest_cidr };
    if (!isNarrowed(choice)) return history.add(HERE, 'route.added', id('rte', added), data);
    return history.add(HERE, 'route.narrow_added', id('rte', added), {
      ...data,
      ...choiceData(choice as never),
    });
  }

  /** Answers the differences that a full comparison finds afterwards. */
  async function apply(): Promise<readonly string[]> {
    log.append(history.events.slice(appended));
    appended = history.events.length;
    const wanted = parts();
    const change = await firewall.reconciler.change?.(wanted.firewall);
    await (change ? firewall.reconciler.apply(change) : firewall.pass(wanted.firewall));
    const values = new Map([...marksOfServices(wanted)].map(([service, mark]) => [service, hostWord(mark)]));
    maps = routeMaps(wanted.firewall.classes, values, maps);
    const frames = [compileTunnelRuleset(wanted, false) ?? []].flat().map(canonicalFrame);
    const ruleset = { frames, maps, names: elementNames([], String) };
    await tables.apply(
      atOnce(tables.plan(ruleset, tables.applied() ?? (await tables.observe('full', maps)))),
    );
    const left = atOnce(tables.plan(ruleset, await tables.observe('full', maps))).differences;
    return [...left.map(({ item }) => item), ...(await firewall.pass(wanted.firewall))];
  }
  return { lab, history, views: projections.views, state, parts, add, apply };
}
export type Host = Awaited<ReturnType<typeof makeHost>>;

/** By length: the mark that the capture gave, and whether the guard let the packet leave. */
export async function send(
  { lab }: Host,
  packets: readonly { readonly bytes: string; readonly length: number }[],
  mark = '0x[0-9a-f]+',
) {
  await lab.client.exec('python3', '-Sc', SEND, ...packets.map(({ bytes, length }) => `${bytes},${length}`));
  const read = async (set: string) => {
    const pairs = (await lab.router.exec('nft', `list set inet probe ${set}`)).matchAll(
      new RegExp(`(\\d+) \\. (${mark})`, 'g'),
    );
    return new Map(Array.from(pairs, ([, length, mark]) => [Number(length), Number(mark)]));
  };
  for (let tries = 0; ; tries += 1) {
    const marked = await read('marked');
    if (packets.every(({ length }) => marked.has(length)) || tries === 50)
      return { marked, passed: await read('passed') };
    await sleep(100);
  }
}

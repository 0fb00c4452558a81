/** Two tunnel engines. Host a has two uplinks with policy rules as the agent makes them, and b has one address behind both. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Test } from 'tap';
import { compileTool } from '../../../ops/lab/build-tools.ts';
import { uplinkMark } from '../../../projections/desired/marks.ts';
import type { EnginePath } from '../../../src/engines/contract.ts';
import { pathNumber } from '../../../src/vocabulary/net/uplinks.ts';
import { joinByVeth, makeNetns } from '../netns.ts';
import { configOf, INSIDE, startHost } from './lab.ts';

export type Side = 'a' | 'b';
export type Uplink = 1 | 2;
export const UPLINKS = [1, 2] as const;
const FAR = '10.9.0.2';

export interface EmulatedLine {
  readonly mbit: number;
  /** One way. */
  readonly delayMs: number;
  readonly queueMs: number;
  /** A token bucket instead of the queue. */
  readonly policerKb?: number;
}

export interface UplinkLabOptions {
  /** Bare wires unless given. */
  readonly lines?: readonly [EmulatedLine, EmulatedLine];
  readonly threads?: number;
}

/** The hosts have no configuration yet. Only a knows an address, as if it were behind NAT. */
export async function makeUplinkLab(t: Pick<Test, 'teardown'>, { lines, threads }: UplinkLabOptions = {}) {
  const spaces = { a: await makeNetns('a'), b: await makeNetns('b') };
  const { a, b } = spaces;
  const sh = (side: Side, script: string) => spaces[side].exec('sh', '-ec', script);
  for (const uplink of UPLINKS) {
    const [name, line] = [`wan${uplink}`, lines?.[uplink - 1]];
    if (line === undefined) {
      await joinByVeth({ netns: a, name, addresses: [] }, { netns: b, name, addresses: [] });
    } else {
      const { mbit, delayMs, queueMs, policerKb = 0 } = line;
      const words = [a.path, name, b.path, name, mbit, delayMs, 0, 0, queueMs, 1, 1, mbit, policerKb];
      const emulator = spawn(await compileTool('linkemulator'), words.map(String));
      t.teardown(() => emulator.kill());
      await once(emulator.stderr, 'data');
    }
    await sh('b', `ip link set ${name} up; ip address add 10.8.${uplink}.1/24 dev ${name}`);
    await sh(
      'a',
      `ip link set ${name} up; ip address add 10.8.${uplink}.2/24 dev ${name}
       ip route add default via 10.8.${uplink}.1 metric ${uplink}; ip route add default via 10.8.${uplink}.1 table ${uplink}
       ip rule add fwmark ${uplinkMark(uplink)} table ${uplink} priority 10; ip rule add from 10.8.${uplink}.2 table ${uplink} priority 11
       echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter`,
    );
  }
  await sh('b', `ip link set lo up; ip address add ${FAR}/32 dev lo`);
  const [hostA, hostB] = await Promise.all([startHost(a, { threads }), startHost(b, { threads })]);
  const hosts = { a: hostA, b: hostB };
  t.teardown(async () => {
    await Promise.all([hostA.kill(), hostB.kill()]);
    for (const netns of [a, b]) netns.remove();
  });
  const secret = randomBytes(32).toString('hex');
  await hostA.call({ verb: 'session', peerId: 'peer_b', secret, side: 'initiator' });
  await hostB.call({ verb: 'session', peerId: 'peer_a', secret, side: 'responder' });

  const numberOf = (side: Side, uplink: Uplink) =>
    side === 'a' ? pathNumber(uplink, 0) : pathNumber(0, uplink);
  async function peer(side: Side) {
    const [one] = (await hosts[side].stats()).peers;
    if (one === undefined) throw new Error(`${side} has no peer`);
    return one;
  }
  return {
    spaces,
    peer,
    path: async (side: Side, uplink: Uplink) =>
      (await peer(side)).paths?.find(({ number }) => number === numberOf(side, uplink)),
    /** Tells a host the uplinks of a; `null` that a has none. */
    async declare(side: Side, uplinks: { readonly standby?: Uplink } | null = {}): Promise<void> {
      const pathOf = (uplink: Uplink): EnginePath => ({
        number: numberOf(side, uplink),
        mark: uplinkMark(side === 'a' ? uplink : 0),
        standby: uplinks?.standby === uplink,
        ...(side === 'a' && { ip: FAR }),
      });
      const { peers } = configOf(side, side === 'a' ? FAR : '');
      const config = {
        peers: peers.map((one) => ({ ...one, ...(uplinks && { paths: UPLINKS.map(pathOf) }) })),
      };
      await hosts[side].call({ verb: 'configure', config });
      await sh(side, `ip address replace ${INSIDE[side].v4}/24 dev arctun0`);
    },
    /** These lines lose every packet from now on, and the others work. */
    async cut(...uplinks: readonly Uplink[]): Promise<void> {
      const drops = (key: string) => uplinks.map((uplink) => `${key} wan${uplink} drop;`).join(' ');
      for (const netns of [a, b])
        await netns.exec(
          'nft',
          `add table ip cut; delete table ip cut
           table ip cut { chain in { type filter hook prerouting priority 0; ${drops('iifname')} }; }`,
        );
    },
    /** The bytes that this host's kernel has sent on a line. */
    bytesOn: async (side: Side, uplink: Uplink) =>
      Number(await spaces[side].exec('cat', `/sys/class/net/wan${uplink}/statistics/tx_bytes`)),
  };
}

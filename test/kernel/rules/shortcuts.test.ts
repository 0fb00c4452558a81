/** A table treats a packet alike with and without its shortcuts. The test finds a packet for each one, and changes it in every field. */
import t from 'tap';
import { MARK } from '../../../src/rules/state.ts';
import { createFakeKernel } from '../../fake-kernel/kernel.fake.ts';
import { effectsOf, FIELDS } from './drawn-packets.ts';
import { GATEWAYS, writeTables } from './gateways.ts';

const isShortcut = ({ comment }) => comment.startsWith('shortcut: ');
const implies = (a: boolean, b: boolean): boolean => !a || b;

/** The facts on which shortcuts may rely. */
function isPossible(packet, hook: string): boolean {
  const { protocol, state, isReply, arrival, departure } = packet;
  const isTcp = ['ack', 'syn', 'synack'].includes(protocol);
  const isRouted = [2, 3].includes(packet.dest);
  const isTouched = ['carried', 'opener', 'answerer'].some((name) => packet[`label ${name}`]);
  return [
    implies(hook === 'output', arrival === ''),
    implies(['prerouting', 'input', 'forward'].includes(hook), arrival !== ''),
    implies(
      isTcp && !packet['label tunneled'],
      !arrival.startsWith('arctun') && !departure.startsWith('arctun'),
    ),
    implies(state === 'established', packet.confirmed),
    implies(isReply, packet.confirmed && state !== 'new'),
    implies(protocol === 'error', !['new', 'established'].includes(state)),
    implies(protocol === 'syn', state !== 'established' && !isReply),
    // The first SYN of a connection has set this label.
    implies(protocol === 'syn' && packet.confirmed, packet['label opened']),
    // The relay gives a dial the label `opener` for its foreign source.
    implies(packet['label dial'] && packet['label opener'], packet.source !== 0),
    implies(
      ['protocols', 'server_ports', 'client_ports'].some((set) => packet[`in ${set}`]),
      packet['in clients'],
    ),
    implies(packet.socket === 'relay' && packet['label opened'], isTouched),
    implies(departure.startsWith('arctun') && state !== 'untracked', isTouched),
    implies(packet['in tunnel_of_connection'], packet['label carried'] || packet['label opener']),
    implies(packet['in untracked'] && state === 'established', isTouched),
    // The guard labels the connections on which the relay speaks for another host.
    implies(isTcp && arrival === '' && packet.source !== 0, isTouched),
    // Only an accepted socket has a number in its mark, and only its packets are probed.
    implies(
      arrival === '' && [MARK.own, MARK.dial].includes(packet.mark),
      packet.socket !== 'relay' && !packet['in unfinished'],
    ),
    // Prerouting drops such an answer.
    implies(protocol === 'synack' && arrival !== '', !packet['in repeated_syns']),
    // The record of a call matters only while a route covers it.
    implies(packet['in calls'], isRouted),
  ].every(Boolean);
}

const BASE = Object.fromEntries(Object.entries(FIELDS).map(([name, [value]]) => [name, value]));
const ORIGINS = [
  ...['answerer', 'carried', 'opened', 'opener'].map((label) => ({ [`label ${label}`]: true })),
  { mark: MARK.own, 'in clients': true },
  { mark: MARK.dial, 'label dial': true, 'label opener': true },
  { mark: MARK.tunnel + 2, ctMark: MARK.tunnel + 2, snat: true },
];
const STARTS = Object.entries({
  family: ['ipv4', 'ipv6'],
  protocol: ['udp', 'ack'],
  arrival: ['', 'lan0'],
  isReply: [false, true],
  source: [0, 1],
}).reduce(
  (packets, [name, values]) =>
    packets.flatMap((packet) => values.map((value) => ({ ...packet, [name]: value }))),
  ORIGINS.map((one) => ({ ...BASE, departure: 'wan0', state: 'established', confirmed: true, ...one })),
);
/** Many effects depend on a timed set and one more field. */
const FILLED = Object.fromEntries(
  ['untracked', 'expected', 'unfinished', 'zone', 'holders', 'held'].map((set) => [`in ${set}`, true]),
);
const neighborsOf = (packet) =>
  Object.entries(FIELDS).flatMap(([name, values]) =>
    values.flatMap((value) => (value === packet[name] ? [] : { ...packet, [name]: value })),
  );

/** Gives the packets that tell the two tables apart. It adds the shortcuts that packets have taken to `taken`. */
function* search(table, hook: string, taken: Set<unknown>) {
  // The guard's chain in forward only adds an error to the verdict of postrouting.
  const bases = (hook === 'forward' ? [hook, 'postrouting'] : [hook]).flatMap((one) =>
    table.chains
      .filter(({ base }) => base?.hook === one && base.type !== 'nat')
      .sort((a, b) => a.base.priority - b.base.priority)
      .map(({ name }) => name),
  );
  const chains = table.chains.map((chain) => ({
    ...chain,
    rules: chain.rules.filter((rule) => !isShortcut(rule)),
  }));
  /** By shortcut, the packet that has come farthest in it. */
  const best = new Map();
  const open = new Set();

  function* tryAll(packets) {
    for (const packet of packets.filter((one) => isPossible(one, hook))) {
      let hasActed = false;
      const short = effectsOf(table, bases, packet, (rule, reached) => {
        if (!isShortcut(rule)) return;
        const isTaken = reached === rule.expressions.length - 1;
        if (isTaken) taken.add(rule);
        hasActed ||= isTaken || rule.expressions[reached].name === 'dynset';
        if (reached <= (best.get(rule)?.reached ?? 0)) return;
        best.set(rule, { packet, reached });
        open.add(rule);
      });
      const long = hasActed ? effectsOf({ ...table, chains }, bases, packet) : short;
      if (short !== long)
        yield {
          packet: JSON.stringify(packet, (_, value) => (value === false ? undefined : value)),
          short,
          long,
        };
    }
  }

  yield* tryAll(STARTS);
  for (const rule of open) {
    open.delete(rule);
    const { packet, reached } = best.get(rule);
    yield* tryAll(neighborsOf(packet));
    if (reached === rule.expressions.length - 1) yield* tryAll(neighborsOf({ ...packet, ...FILLED }));
  }
}

for (const name of process.env.ARCTIC_LONG ? Object.keys(GATEWAYS) : ['offices'])
  await t.test(name, async (t) => {
    const kernel = createFakeKernel();
    await kernel.start();
    await writeTables(kernel, GATEWAYS[name](t));
    for (const id of await kernel.nft.listTables()) {
      const { table } = await kernel.nft.readTable('inet', id.name);
      const hooks = new Set(
        table.chains.flatMap(({ base, rules }) => (base && rules.some(isShortcut) ? base.hook : [])),
      );
      const taken = new Set();
      for (const hook of hooks)
        t.strictSame([...search(table, hook, taken)].slice(0, 3), [], `${id.name}, ${hook}`);
      const untried = table.chains.flatMap(({ rules }) =>
        rules.filter((rule) => isShortcut(rule) && !taken.has(rule)),
      );
      t.strictSame(
        untried.map(({ comment }) => comment),
        [],
        `${id.name}: every shortcut was taken`,
      );
    }
  });

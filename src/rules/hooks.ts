/**
 * Every base chain of Arctic, in the order in which a packet meets them. A table has only those that its configuration needs.
 * ops/docs/rules.md follows a SYN, a datagram and a reply through them.
 * The step behind a chain with a second look stays free for it (shared/table-frame.ts).
 */
import type { NftBaseChain, NftChain } from '../kernel/contract.ts';

/** NF_IP_PRI_FIRST, that of the kernel's own hook in bridges. Of two hooks with one priority, the younger is first. */
const FIRST = -(2 ** 31);
/** Before every other rule of Arctic that remembers a packet. */
const BEFORE_STATE = -402;
/** Before NF_IP_PRI_CONNTRACK_DEFRAG, which would join the fragments of twins. */
const BEFORE_REASSEMBLY = -401;
/** One step behind it: all fragments of a datagram must get the same addresses. */
const BEHIND_REASSEMBLY = -399;
/** Before the rules with which other programs choose a conntrack zone or none. */
const BEFORE_RAW = -397;
/** NF_IP_PRI_RAW: before other tables change the mark or the source address. */
const BEFORE_MANGLE = -300;
/** One step behind NF_IP_PRI_CONNTRACK. A packet still has the mark of its socket there. */
const BEHIND_CONNTRACK = -199;
/** One step behind NF_IP_PRI_MANGLE, where other programs set marks, and before their filters, which may read ours. */
export const PRIORITY = -149;
/** One step behind NF_IP_PRI_NAT_DST. */
const BEHIND_DESTINATION_NAT = -99;
/** One step before NF_IP_PRI_NAT_SRC. */
const BEFORE_SOURCE_NAT = 99;
/**
 * Behind the chains of other programs, and a little before the kernel's last priority. The agent decides here. Until then a packet
 * has the marks that it would have without Arctic, and afterwards nobody overwrites Arctic's. Destination NAT has had its turn too.
 */
export const BEHIND_FILTERS = 2_147_483_600;
/** Behind the captures of both engines and their second looks. The guard follows. */
export const BEFORE_GUARD = BEHIND_FILTERS + 3;

/** All chains of destination NAT run at its priority, and their own only orders them. None runs behind one that has translated. */
const [FIRST_NAT, LAST_NAT] = [BEHIND_CONNTRACK + 1, BEHIND_FILTERS - 1];

export const TABLES = {
  capture: 'arctic',
  tunnel: 'arctic_iptun',
  guard: 'arctic_guard',
  lines: 'arctic_lines',
  gap: 'arctic_gap',
} as const;
export type TableKey = keyof typeof TABLES;

type Row = readonly [
  table: TableKey,
  chain: string,
  priority: number,
  purpose: string,
  type?: 'route' | 'nat',
];

// biome-ignore format: one row a line
const HOOKS = {
  prerouting: [
    ['capture', 'out_of_bridge', FIRST, 'gives a captured packet to the relay again when it leaves a bridge'],
    ['guard', 'arriving', BEFORE_STATE, "drops a packet with another site's source that came out of no tunnel"],
    ['tunnel', 'before_conntrack', BEFORE_REASSEMBLY, 'gives twins their conntrack zones'],
    ['guard', 'map_in', BEHIND_REASSEMBLY, "gives a mapped network's packet for Arctic its seen source"],
    ['capture', 'answers', BEFORE_RAW, "drops a server's late answer to a captured SYN"],
    ['tunnel', 'received', BEFORE_RAW, 'tracks an answer as its question was tracked'],
    ['guard', 'tracked', BEHIND_CONNTRACK, 'drops a direct packet of a flow that must stay encrypted'],
    ['guard', 'access_arrival', FIRST_NAT, "applies the access rules to a peer's new flow", 'nat'],
    ['tunnel', 'border', PRIORITY, 'admits the packets of peers, before destination NAT'],
    ['guard', 'access_client', LAST_NAT, "applies the access rules to a client's new flow", 'nat'],
    ['capture', 'prerouting', BEHIND_FILTERS, 'captures TCP'],
    ['tunnel', 'prerouting', BEHIND_FILTERS + 2, 'chooses the tunnel'],
    ['gap', 'prerouting', BEHIND_FILTERS + 2, 'delivers open connections between two agents'],
    ['guard', 'prerouting', BEFORE_GUARD + 1, 'notes which ends speak through a tunnel, and refuses a SYN'],
  ],
  input: [
    ['capture', 'input', PRIORITY, "gives a captured packet the agent's mark, for the host's filters"],
    ['lines', 'received', PRIORITY, 'counts the packets of peers'],
    ['tunnel', 'clamp_input', BEHIND_DESTINATION_NAT, "applies the host's MSS clamps"],
    ['tunnel', 'delivered', BEHIND_FILTERS, 'strikes out probes, and expects answers'],
    ['capture', 'filtered', BEHIND_FILTERS + 1, 'restores the service, and holds a SYN for its destination'],
    ['guard', 'input', BEFORE_GUARD + 1, "notes the clients of this host's own servers"],
  ],
  forward: [
    ['capture', 'undelivered', BEFORE_RAW, "with filtered bridges, drops the relay's packets while their routing rule is missing"],
    ['tunnel', 'before_queue', BEFORE_RAW, "with another program's packet queue, takes the tunnel's number out of the mark"],
    ['capture', 'forwarded', BEHIND_FILTERS, "with forward rules, holds a client's SYN for the relay"],
    ['guard', 'forward', BEFORE_GUARD + 1, 'refuses a packet that no engine has claimed'],
  ],
  output: [
    ['guard', 'map_dial', BEHIND_REASSEMBLY, "drops a dial whose client has an address of this site's real network"],
    ['tunnel', 'sent', BEFORE_RAW, 'tracks an answer as its question was tracked'],
    ['guard', 'sent', BEHIND_CONNTRACK, 'notes the dials and the ends that the relay speaks for'],
    ['capture', 'early_answers', PRIORITY - 3, 'stands in for tcp_fwmark_accept', 'route'],
    ['capture', 'remember', PRIORITY - 2, 'remembers refusals on a kernel without a queue'],
    ['tunnel', 'clamp_output', BEHIND_DESTINATION_NAT, "applies the host's MSS clamps"],
    ['guard', 'access_own', LAST_NAT, "applies the access rules to this host's new flow", 'nat'],
    ['capture', 'output', BEHIND_FILTERS - 2, "captures this host's TCP, or leaves it to the tunnel", 'route'],
    ['tunnel', 'output', BEHIND_FILTERS, 'chooses the tunnel', 'route'],
    ['gap', 'output', BEHIND_FILTERS + 2, 'delivers open connections between two agents', 'route'],
    ['capture', 'agent', BEFORE_GUARD, "restores the mark of the agent's packets, and counts the exempt traffic that the guard will refuse"],
    ['guard', 'output', BEFORE_GUARD + 1, 'refuses a packet that no engine has claimed'],
    ['lines', 'sent', BEFORE_GUARD + 2, 'counts the packets to peers'],
  ],
  postrouting: [
    ['guard', 'postrouting', BEFORE_MANGLE, 'drops a packet that would leave unencrypted: the guarantee'],
    ['capture', 'leaving', BEFORE_SOURCE_NAT, 'counts the packets that pass unencrypted'],
    ['guard', 'unmap', BEFORE_SOURCE_NAT, 'gives a packet that bypasses Arctic its real source again'],
    ['tunnel', 'postrouting', BEFORE_SOURCE_NAT, 'masquerades a new flow, or keeps its source', 'nat'],
    ['guard', 'behind_nat', BEHIND_FILTERS, 'notes the addresses that servers have seen'],
    ['tunnel', 'leaving', BEHIND_FILTERS, 'withholds misrouted answers and forged sources, strikes out probes, and expects answers'],
    ['guard', 'map_out', BEFORE_GUARD + 1, 'gives a packet for a mapped network its real destination'],
  ],
} as const satisfies Partial<Record<NftBaseChain['hook'], readonly Row[]>>;

type Hook = keyof typeof HOOKS;
type ChainOf<Table> = Extract<(typeof HOOKS)[Hook][number], readonly [Table, ...unknown[]]>[1];

/** The name and the hook of a base chain. It leaves to other programs what it does not decide. */
export function hooked<Table extends TableKey>(table: Table, name: ChainOf<Table>): Omit<NftChain, 'rules'> {
  for (const [hook, rows] of Object.entries<readonly Row[]>(HOOKS))
    for (const [its, chain, priority, , type = 'filter'] of rows)
      if (its === table && chain === name)
        return { name, base: { type, hook: hook as Hook, priority, policy: 'accept' } };
  throw new RangeError(`no hook for chain ${name} of table ${TABLES[table]}`);
}

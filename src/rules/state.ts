/**
 * All the state that rules keep about packets and flows: marks, conntrack labels, and the sets that packets fill. Each row names its
 * writers and its readers. test/kernel/rules/listings.test.ts compares those of labels and sets with the compiled rules.
 */
import { DIAL_NUMBER, NUMBER_MASK, NUMBERED } from '../../projections/desired/marks.ts';
import type { IpFamily, NftSet } from '../kernel/contract.ts';
import type { TableKey } from './hooks.ts';

type Party = TableKey | 'agent' | 'relay' | 'routing' | 'host firewall';
type Row = readonly [value: number, writers: readonly Party[], readers: readonly Party[]];

const valuesOf = <Name extends string>(rows: Readonly<Record<Name, Row>>) =>
  Object.fromEntries(Object.entries<Row>(rows).map(([name, [value]]) => [name, value])) as Record<
    Name,
    number
  >;

/**
 * The first byte of a mark says that it is Arctic's, bits 20 to 23 have its kind, and bits 0 to 13 a number. Bits 14 to 19 belong to
 * other programs, such as kube-proxy and Calico, which also set them on Arctic's packets.
 */
const MARKS = {
  /** TCP on its way to the relay, with the number of its service. */
  service: [NUMBERED.service, ['capture'], ['routing', 'capture', 'tunnel', 'guard']],
  /** A packet for an open socket of the relay. */
  divert: [0x4140_0000, ['capture', 'tunnel'], ['routing', 'capture', 'tunnel', 'guard']],
  /** The agent's own sockets, which are never captured. The number is that of a service or an uplink. */
  own: [
    NUMBERED.own,
    ['agent', 'capture'],
    ['routing', 'host firewall', 'relay', 'capture', 'tunnel', 'guard'],
  ],
  /** An own socket that an exit has dialed to a server. */
  dial: [NUMBERED.own + DIAL_NUMBER, ['relay', 'agent'], ['guard']],
  /** An own socket whose client is on the interface of a service. Its replies leave by that interface. */
  arrived: [0x41e0_0000, ['capture'], ['routing', 'relay']],
  /** The relay's verdict on a SYN that its destination has refused (`kRefusedMark`). */
  refused: [0x41a0_0000, ['relay'], ['capture']],
  /** The relay's verdict on a SYN that it leaves to the tunnel (`kSpilledMark`), with the number of a crowded service. */
  spilled: [0x41b0_0000, ['relay'], ['capture']],
  /** Of a packet: the tunnel that it enters. Of a connection: the tunnel that it came from. */
  tunnel: [NUMBERED.tunnel, ['tunnel', 'capture'], ['routing', 'tunnel', 'capture', 'guard', 'agent']],
  /** Of a connection: a route has led it into a tunnel. */
  entered: [0x4160_0000, ['tunnel'], ['capture', 'agent']],
  /** Of a connection: it goes directly, past a service. */
  passed: [0x4180_0000, ['capture', 'guard'], ['capture', 'guard']],
  /** Of a connection: an exit has dialed it with a client's address. */
  dialed: [0x4190_0000, ['guard'], ['guard']],
} as const satisfies Record<string, Row>;

export const MARK = {
  ...valuesOf(MARKS),
  /** Joins the kind of a packet that this host itself sends (reconcilers/policy-rules.ts). */
  sent: 0x0010_0000,
  /** Under this mask every mark of Arctic is `service`. */
  ours: 0xff00_0000,
  kindMask: 0xfff0_0000,
  numberMask: NUMBER_MASK,
  /** Under this mask `dial` is `own` too, and no mark with another number is. */
  dialMask: 0xfff0_1fff,
  /** Under this mask `own` is `arrived` too. */
  ownMask: 0xffe0_0000,
} as const;

/** The routing table that delivers packets with the marks `service` and `divert` to the local stack. */
export const LOCAL_DELIVERY = { table: 4100, fwmark: MARK.service, fwmask: 0xffa0_0000 } as const;

/** Other programs rewrite connection marks, but no rule can clear a conntrack label. Operators number their labels from 0. */
export const LABELS = {
  /** A hub has sent it on unencrypted, because the service to its destination was bypassed. */
  bypassed: [116, ['capture', 'tunnel'], ['capture']],
  /** A TCP connection that the tunnel carries in place of the relay. */
  tunneled: [117, ['capture', 'tunnel'], ['capture', 'guard', 'tunnel']],
  /** A hub has led it from one tunnel into another, and would otherwise hide its client. */
  onward: [118, ['tunnel'], ['tunnel']],
  /** A program of this host has begun it, through a tunnel or the relay. */
  own: [119, ['guard'], ['guard']],
  /** The relay has dialed it to a server. */
  dial: [120, ['guard'], ['capture', 'guard', 'tunnel']],
  /** It came out of a tunnel, for a service with `keep_source`. */
  kept: [121, ['tunnel'], ['capture', 'guard', 'tunnel']],
  /** Its first packet was taken for the answer to a question that did not pass this host. */
  unseenAnswer: [122, ['tunnel'], ['capture', 'guard', 'tunnel']],
  /** Rules have seen the real first packet of the connection, so conntrack has not guessed its opener. */
  opened: [123, ['capture', 'guard', 'tunnel'], ['capture', 'guard', 'tunnel']],
  /** The opener's packets have gone directly, past a service. */
  direct: [124, ['capture', 'tunnel'], ['capture', 'tunnel']],
  /** This host has captured the opener's packets, or has led them into a tunnel. */
  carried: [125, ['capture', 'tunnel'], ['capture', 'guard', 'tunnel']],
  /** The opener speaks through Arctic: out of a tunnel, or through a socket of the relay. */
  opener: [126, ['capture', 'guard', 'tunnel'], ['capture', 'guard', 'tunnel']],
  /** The other end does. */
  answerer: [127, ['guard', 'tunnel'], ['capture', 'guard', 'tunnel']],
} as const satisfies Record<string, Row>;

export const LABEL = valuesOf(LABELS);

const [SECOND, MINUTE, HOUR, DAY] = [1_000, 60_000, 3_600_000, 86_400_000];
/** A NAT should keep a quiet UDP flow for five minutes (RFC 4787, REQ-5). */
export const QUIET_MS = 5 * MINUTE;
/** nf_conntrack_udp_timeout_stream, in its longer setting. */
const STREAM_MS = 3 * MINUTE;
/** The usual nf_conntrack_max. */
const MAX_FLOWS = 262_144;

/** The chains that strike out probes. */
const STRIKERS = 'check_source delivered discard leaving request_left strike_out*';

/** Writers and readers are chains of the table, or the agent. A set holds 65,535 keys unless it has a size. */
type SetRow = readonly [table: TableKey, lifetimeMs: number, writers: string, readers: string, size?: number];

// biome-ignore format: one row a line
export const TIMED_SETS = {
  /** Connections that their destination has refused. A server that has come back is refused for at most this long. */
  refusals: ['capture', 10 * SECOND, 'remember', 'admit'],
  /** Captured SYNs that went directly before. A client pauses for up to 16 s between two SYNs while a server repeats its answer. */
  repeated_syns: ['capture', 20 * SECOND, 'repeated_syn syn_answered syn_passed', 'late_answer'],
  /** The client, server and port of the SYNs that the relay has left to the tunnel. A client repeats its SYN within 3 s. */
  spilled: ['capture', 4 * SECOND, 'note_spill', 'claimed output'],
  /** The services whose relays are nearly full. */
  crowded: ['capture', 4 * SECOND, 'note_spill', 'claimed output'],
  /** Counts of unencrypted packets. An element outlives several readings, so that its last packets are not lost. */
  clear: ['capture', 5 * SECOND, 'count_*', 'agent'],

  /** The tunnel that a connection came from, in case another program overwrites its mark. */
  tunnel_of_connection: ['tunnel', QUIET_MS, 'decrypted output prerouting remember', 'answers_only decrypted output prerouting relayed', MAX_FLOWS],
  /** Connections whose last request is recent, so its tunnel works. The failover needs about as long to leave a dead one. */
  recent_requests: ['tunnel', 2 * SECOND, 'decrypted remember', 'output prerouting transit', MAX_FLOWS],
  /** Expected answers, with the conntrack zone of their question. */
  zone: ['tunnel', QUIET_MS, 'expect leaving', 'track_ip*', MAX_FLOWS],
  /** Expected answers, with the tunnel that their question came from, or 0. */
  expected: ['tunnel', STREAM_MS, 'bypass expect forget_expected hold_back leaving postrouting', 'first_packet lost replied_by_tunnel unseen_answer', MAX_FLOWS],
  /** The same for the answers that conntrack must not see, because it has no entry of their question. */
  untracked: ['tunnel', STREAM_MS, 'answer_untracked expect_untracked first_packet lost replied replied_by_tunnel reply_to_tunnel request_left track_answers', 'answer_untracked expect_untracked other_answers replied reply_to_tunnel track_ip* unrelated_error withhold_untracked', MAX_FLOWS],
  /** This site's answers to direct flows. Conntrack's timeouts are longer, so a host can soon begin a flow with the same ports. */
  answering: ['tunnel', 5 * SECOND, 'note_answering', 'first_packet', MAX_FLOWS],
  /** Its only element is there while the test for running calls lasts. Calls send many packets a second. */
  testing_openers: ['tunnel', 3 * SECOND, 'agent', 'first_packet'],
  /** Senders that have had their probe. The size bounds the notes under a flood. */
  probed: ['tunnel', SECOND, 'probe_ip*', 'probe_ip*', 512],
  /** Senders whose probe has passed this host. */
  passed: ['tunnel', SECOND, STRIKERS, 'captured choose_again probe reply_to_tunnel sent track_ip*'],
  /** Probes that have not passed this host, with their counts. */
  unfinished: ['tunnel', 5 * SECOND, `${STRIKERS} probe_ip* withhold`, `agent ${STRIKERS} probe_ip*`],
  /** Counts of the packets whose source an exit has refused. */
  refused: ['tunnel', 5 * SECOND, 'check_source', 'agent'],
  /** Counts of the TCP connections that each tunnel has opened for this site. */
  tunneled: ['tunnel', 10 * MINUTE, 'only_tunneled', 'agent'],
  /** Addresses that a tunnel holds. Conntrack keeps no silent flow longer, except for TCP and SCTP. */
  held: ['tunnel', 15 * MINUTE, 'hold', 'zones'],
  /** The tunnel that holds each, and the other tunnels that use it. They outlast `held`, or a holder could become its own twin. */
  holders: ['tunnel', 30 * MINUTE, 'hold', 'zones'],
  twins: ['tunnel', 30 * MINUTE, 'hold zones', 'hold zone_of_error zones'],

  /** Flows that a client of this site has begun, whichever end conntrack takes for the opener. */
  calls: ['guard', STREAM_MS, 'answer note_call postrouting refused_call', 'answer refused_call', MAX_FLOWS],
  /** TCP ports of this host that clients use directly and without conntrack. The lifetime is that of a connection in conntrack. */
  untracked_ports: ['guard', 5 * DAY, 'input', 'check'],
  /** Clients whose address a server has seen: alone, with a protocol, and with the server's UDP port. */
  clients: ['guard', DAY, 'held_back note_answer note_client note_helped', 'error_to_client forward output postrouting to_client'],
  protocols: ['guard', DAY, 'note_answer note_client to_client', 'to_client'],
  server_ports: ['guard', DAY, 'note_answer note_client to_client', 'to_client'],
  /** For servers that answer from another port (TFTP). Short, because a resolver asks from a new port each time. */
  client_ports: ['guard', 30 * SECOND, 'note_answer note_client to_client', 'to_client'],
  /** This host's addresses that servers have seen, or that its programs use. Servers give up sooner, and the address may get a new owner. */
  own_addresses: ['guard', HOUR, 'behind_nat dial input postrouting prerouting replied', 'from_outside input postrouting prerouting replied sent_as_another'],
  /** Counts of the packets that came unencrypted in place of carried ones. `doctor` names an interface for this long. */
  spoofed: ['guard', 10 * MINUTE, 'spoofed', 'agent', 256],
  /** Counts of the connections that each access rule has decided. */
  access: ['guard', 10 * MINUTE, 'access_denied access_*bound access_listed_client access_log* access_other_client access_other_own', 'agent'],
  /** The client, server and traffic of the refused connections that the access log names. */
  logged: ['guard', MINUTE, 'access_log*', 'access_log*', 16_384],
  /** Limits the rate at which one client adds keys to that set. */
  log_rates: ['guard', MINUTE, 'access_log*', '', 16_384],
  /** Counts of those connections, by rule. */
  logged_flows: ['guard', MINUTE, 'access_log*', 'agent', 16_384],
  /** Counts of the others, by rule and client. */
  logged_clients: ['guard', MINUTE, 'access_log*', 'agent', 16_384],
  /** The packets that would open a flow again after its access was withdrawn. */
  withdrawn: ['guard', STREAM_MS, 'agent access_client access_own access_peer', 'agent access_client access_own access_peer', MAX_FLOWS],
  /** The senders whose packets out of a tunnel an access rule has dropped. A key outlives its note in `unfinished`. */
  denied: ['guard', 10 * SECOND, 'access_refuse', 'agent'],
  /** A host in a mapped network, and a client that reaches it directly. TCP's keepalives come every two hours. */
  direct_pairs: ['guard', 3 * HOUR, 'unmap', 'map_client', MAX_FLOWS],
  /** The seen IPv6 addresses that this host is resolving. The kernel repeats a solicitation each second. */
  solicited: ['guard', 2 * SECOND, 'map_advertisement map_solicitation', 'map_advertisement'],
  /** Counts of the packets to networks that have left a site. */
  blocked: ['guard', 10 * MINUTE, 'drop_protected refuse_protected', 'agent', 256],

  /** Counts of the packets between agents. Unknown addresses have a small set of their own, which a scan may fill. */
  peers: ['lines', MINUTE, 'count_*', 'agent'],
  strangers: ['lines', MINUTE, 'count_*', 'agent', 256],
  uplink_counts: ['lines', MINUTE, 'uplink_*', 'agent'],
} as const satisfies Record<string, SetRow>;

export type TimedSetName = keyof typeof TIMED_SETS;

/** With a family, the set's name ends in it. */
export function timedSet(
  name: TimedSetName,
  family: IpFamily | undefined,
  keyTypes: NftSet['keyTypes'],
  dataType?: NftSet['dataType'],
): NftSet {
  const [, timeoutMs, , , size]: SetRow = TIMED_SETS[name];
  return {
    name: family === undefined ? name : `${name}_${family}`,
    keyTypes,
    ...(dataType && { dataType }),
    timeoutMs,
    ...(size && { size }),
    elements: [],
  };
}

/**
 * Every tunable of the peer-to-peer side, with its unit and why it has its value. `heartbeat` is HEARTBEAT_SECONDS in
 * milliseconds; whatever measures the health of a peer is a multiple of it, so that one setting moves them all.
 */
export const PROTOCOL = 2;
/** A constant of every hello. An agent that has only protocol 1 therefore answers, and the refusal can name it and its version. */
export const OFFERED_PROTOCOLS: readonly number[] = [PROTOCOL, 1];

/** Largest request or answer on the wire, bytes. */
export const MAX_BODY = 4 * 1024 * 1024;
/** Largest handshake message, bytes: the sealed license and members of a confirmation, in base64, with room to spare. */
export const MAX_HANDSHAKE = 320 * 1024;
/** Largest message after inflation, bytes: a hostile member cannot make us allocate more. */
export const MAX_MESSAGE = 32 * 1024 * 1024;
/** Messages below this many bytes are not worth deflating. */
export const DEFLATE_FROM = 2_048;

/** Tries of a handshake before the peer counts as unreachable (troubleshooting page). */
export const HANDSHAKE_TRIES = 3;
/** Pause before the second and third try, ms. */
export const HANDSHAKE_PAUSES: readonly number[] = [500, 1_500];
/**
 * No further try of a `peers add` begins after this long, ms: looking up a name with name servers that do not answer takes 10 s and
 * more each time, and whoever waits for the answer gives up after 30 s (DEFAULT_TIMEOUT_MS of cli/client/session.ts) without the reason.
 */
export const LAST_TRY = 14_000;
/** Connect and answer limit of one handshake request, ms. */
export const HANDSHAKE_TIMEOUT = 5_000;
/** How long an unconfirmed handshake or session is kept, ms: two requests of HANDSHAKE_TIMEOUT and a margin. */
export const HANDSHAKE_PENDING = 15_000;
/**
 * Unfinished handshakes held at once, about 2 KiB each. Beyond the first number the oldest of the network that has most makes
 * room, so that a flood displaces its own; beyond the second a network's hellos are refused, which bounds what they cost.
 */
export const HANDSHAKES_PENDING_MAX = 256;
export const HANDSHAKES_PENDING_PER_NETWORK = 16;

/** Handshakes and first comparisons that one host has under way at once. */
export const GREETINGS = 24;
/** The same with the handshakes for which connections wait. After a hub's restart they wait for every peer. */
export const HURRIED_GREETINGS = 2 * GREETINGS;

/** Age at which a session is renewed, ms (SPEC section 9), and the extra the larger peer id waits for the smaller to do it. */
export const RENEW_AFTER = 3_600_000;
export const RENEW_GRACE = 60_000;
/** How long the replaced session still opens messages under way, ms: above every request time-out. */
export const RETIRE_AFTER = 60_000;
/** After a pause the old keys last this long at most, ms: time for a failed handshake and a second one. */
export const REPLACE_WITHIN = 3 * HANDSHAKE_TIMEOUT;
/** A session that could not be renewed dies at this age, ms. */
export const SESSION_MAX_AGE = 2 * RENEW_AFTER;

/** Skew between two hosts that is reported, and how far ahead of us an event may be before it waits, ms. */
export const SKEW_LIMIT = 60_000;
/** How far a sealed request may be from its time, after the skew measured at the handshake, ms. */
export const REQUEST_TIME_WINDOW = 120_000;

/** Up to this many peers a change is pushed to everybody; beyond, to FAN_OUT of them, who pass it on. */
export const PUSH_ALL_LIMIT = 32;
/** Serf's and SWIM's choice: the smallest fan-out that infects n peers in O(log n) rounds with high probability. */
export const FAN_OUT = 3;
/** In a large cluster a change is passed on again this often to peers not known to have it, ms, for `relayRounds` rounds. */
export const RELAY_INTERVAL = 100;
/** memberlist's retransmit limit is 4 x log10(n); acknowledged pushes know whom to leave out, so log10(n) + 1 is enough. */
export const relayRounds = (members: number): number => 1 + Math.ceil(Math.log10(members + 1));
/** Peers a change is offered to in each of those rounds; most have it by then, so only its number is sent. */
export const RELAY_FAN_OUT = 2;
/** Earlier states that are recognised by their digest, and for how long they are told in heartbeats, ms. */
export const RECENT_DIGESTS = 8;
export const RECENT_FOR = 5_000;
/** Events in one push; a peer that lacks more is offered our vector and pulls at its own pace. */
export const PUSH_EVENTS = 256;
/** Events and bytes (before deflating) in one answer to a pull, and origins in one pull. */
export const PULL_EVENTS = 500;
export const PULL_BYTES = 2 * 1024 * 1024;
export const PULL_ORIGINS = 256;

/** For how long a range that is being pulled from one peer is not asked of another, ms; an answer seldom takes longer. */
export const CLAIM_FOR = 1_000;

/** How often a host signs a checkpoint of its own events when there are new ones, ms: a minute. Until then only the chain covers them. */
export const checkpointEvery = (heartbeat: number): number => 12 * heartbeat;
/** A witness that could not cosign (the events are still on their way to it) is asked again after this long, ms. */
export const retryWitness = (heartbeat: number): number => 2 * heartbeat;

/** The same for local events, ms: also with slow heartbeats an event is witnessed within two minutes. */
export const localCheckpointEvery = (heartbeat: number): number =>
  Math.min(60_000, checkpointEvery(heartbeat));
/** Pause after a witness has failed so often in a row, ms: 10 s at first and 11 minutes at most, so a refusal costs little. */
export const retryLocalWitness = (heartbeat: number, failures: number): number =>
  (localCheckpointEvery(heartbeat) / 6) * 2 ** Math.min(failures - 1, 6);
/** Local checkpoints of one peer that are judged in a minute. Each may cost a synced write. */
export const MAX_OFFERS = 30;
/** Losses that one witness can prove in one run. Two hosts with one key would otherwise record each other's events as lost for ever. */
export const MAX_LOSSES = 3;

/** Pause between two steps of hashing a long history for a checkpoint, ms: a tenth of a core. */
export const HASHING_PAUSE = 50;

/** Peers asked to cosign a checkpoint; one honest of them is enough to catch a rewritten past. */
export const WITNESSES = 8;

/** The first so many full members keep a copy of every other member's record. */
export const COPY_HOLDERS = 8;
/** Members whose pages one host fetches at once. Each page costs a synced write. */
export const COPY_REQUESTS = 8;

/** So many full members keep every other member's report on itself, and each fetches so many reports at once. */
export const REPORT_HOLDERS = 8;
export const REPORT_REQUESTS = 32;
/** Of the report of a limited member at which so many services enter, characters. 500 branches can make a hub hold 34 MB. */
export const maxReportLength = (services: number): number => 65_536 + 2_048 * services;
/** How long a report that a third member has passed on counts as current at most, ms. */
export const PASSED_REPORT_LIFETIME = 10_000;
/** How long a question waits for reports, ms: one request over a satellite link, with its TLS handshake. */
export const REPORT_LIMIT = 4_000;

/** Members asked to probe a silent peer (SWIM's k). */
export const INDIRECT_PROBES = 3;
/** memberlist's SuspicionMult. */
const SUSPICION_MULTIPLIER = 4;
/** Lifeguard's awareness: the worst score of this host's own health. */
export const MAX_HEALTH_SCORE = 8;

/** Lifeguard: the longest suspicion as a multiple of the shortest (memberlist's SuspicionMaxTimeoutMult). */
const SUSPICION_MAX_MULTIPLIER = 6;
/** Lifeguard's k: members whose own suspicion brings the limit down to the shortest (memberlist: SuspicionMult - 2). */
const SUSPICION_CONFIRMATIONS = SUSPICION_MULTIPLIER - 2;
/** A timer of ours that is late by this share of a heartbeat says that it is this host that is slow. */
export const OWN_LATENESS = 0.25;

/** Limit of one gossip request, ms: at least 2 s, so that a slow link is not taken for a dead one. */
export const requestTimeout = (heartbeat: number): number => Math.max(2_000, heartbeat);
/** On a slow line a request gets so many round trips instead: one each for TCP, TLS and itself, and one for their bytes. */
export const REQUEST_ROUND_TRIPS = 4;
/** The most that a slow line adds up to, and the limit of a joining host's pulls, ms. PULL_EVENTS deflate to about 100 kB, which take 25 s at 32 kbit/s. */
export const MAX_REQUEST_TIMEOUT = 45_000;

/**
 * Lifeguard's dynamic suspicion (memberlist, suspicion.go): from max down to min as members confirm,
 * `max - (max - min) x log(confirmations + 1) / log(k + 1)`, with min = multiplier x max(1, log10 n) x probe interval and
 * max = 6 x min. A cluster with too few full members to give k confirmations waits for the shortest.
 */
export function suspicionTimeout(
  heartbeat: number,
  members: number,
  { possible, given }: { readonly possible: number; readonly given: number },
): number {
  const shortest = SUSPICION_MULTIPLIER * Math.max(1, Math.log10(Math.max(1, members))) * heartbeat;
  if (possible < SUSPICION_CONFIRMATIONS) return shortest;
  const longest = SUSPICION_MAX_MULTIPLIER * shortest;
  const share = Math.log(given + 1) / Math.log(SUSPICION_CONFIRMATIONS + 1);
  return Math.max(shortest, longest - share * (longest - shortest));
}

/** How long a member's word for a silent peer counts, ms: three of our own failing probes. */
export const vouchLifetime = (heartbeat: number): number => 3 * (heartbeat + requestTimeout(heartbeat));

/** Between two pings of one peer on a healthy host, ms. */
export const pingInterval = (heartbeat: number, peers: number): number =>
  heartbeat * Math.max(1, Math.ceil(peers / PUSH_ALL_LIMIT));

/** The time for which a silent peer is probed, in timeouts of a request. */
export const PROBING_TIMEOUTS = 2;

/**
 * The limits of machine/silence.ts, ms. A peer is probed after `overdue` without a sign of life, which is above the pause between two
 * pings. The other two count from the first probe. Each step may take a tick of 1 s more, so a dead peer is unreachable within 28 s.
 * One end of a pair `leads` by 2 s, so that its probe saves the other end's.
 */
export function silenceLimits(heartbeat: number, peers: number, leads: boolean) {
  const lead = leads ? 2_000 : 0;
  return {
    overdue: Math.max(16_000, 1.1 * pingInterval(heartbeat, peers) + heartbeat) - lead,
    suspect: Math.max(3_000, 0.6 * heartbeat) + lead,
    unreachable: Math.max(10_000, PROBING_TIMEOUTS * heartbeat) + lead,
  };
}

/** How long a peer has to dial this host after an offer before it is sent the events, ms: three of its pings. */
export const offerPatience = (heartbeat: number, peers: number): number => 3 * pingInterval(heartbeat, peers);

/** How long a peer counts as heard, and how long an event may take to reach it, ms: above the longest pause between its pings. */
export const contactLifetime = (heartbeat: number, peers: number): number =>
  (MAX_HEALTH_SCORE + 4) * pingInterval(heartbeat, peers);

/**
 * Between two pings of a pair at rest, ms, before jitter. 25 s stay below the 30 s for which the transport and many NATs keep an idle
 * connection. One exchange has 1,000 bytes with its headers, so this is 3.5 MB a day.
 */
export const restPause = (heartbeat: number): number => 5 * heartbeat;
/** How long the other peer of that pair waits for the next ping before it sends its own, ms: the pause, its jitter and a request. */
export const restPatience = (heartbeat: number, peers: number): number =>
  1.1 * Math.max(restPause(heartbeat), pingInterval(heartbeat, peers)) + requestTimeout(heartbeat);
/** A pair does not rest for so long after its services' traffic, and after a change or the loss of a common peer, ms. */
export const awakeAfterTraffic = (heartbeat: number): number => 2 * heartbeat;
export const awakeAfterChange = (heartbeat: number): number => 12 * heartbeat;

/** Unreachable peers that one heartbeat asks about, 34 bytes each. */
export const MOST_MISSED = 64;

/** An unreachable peer is tried again this often, ms: a healed partition gives no other sign. */
export const retryUnreachable = (heartbeat: number): number => 6 * heartbeat;

/** The same for a handshake, which costs a key pair. A host with many peers starts about four a second at most. */
export const retryHandshake = (heartbeat: number, peers: number): number =>
  retryUnreachable(heartbeat) * Math.max(1, peers / 128);

/** Limited members with which a limited member compares its log in each of those rounds, while it reaches no full member. */
export const VISITS = 3;
/** How long a session that the pair does not need outlasts its last message, ms: two of those rounds. */
export const visitLifetime = (heartbeat: number): number => 2 * retryUnreachable(heartbeat);

/** While connections wait for a silent peer it is tried this often, ms: as often as the TCP engine dials it. */
export const HURRY_EVERY = 1_000;
/** Such pings under way at once. With the regular one they fill the transport's four connections to an endpoint. */
export const HURRIED_PINGS = 3;

/** A peer's word that it cannot dial this host counts after so long without a request from it, ms: its first dial may be under way. */
export const HOLD_AFTER = 1_000;
/** Spare connections that a host keeps with such a peer. A used one is replaced within two round trips. */
export const SPARES = 2;
/** Idle time before a TCP keep-alive on a held connection, ms: below the 30 s of the shortest NAT timeouts. 0.5 MB a day each. */
export const spareKeepAlive = (heartbeat: number): number => 4 * heartbeat;
/** How long a request waits for a spare, ms: one dead spare, and its replacement. */
export const TAKE_LIMIT = 2 * HANDSHAKE_TIMEOUT;
/** Held and spliced connections of one peer: `drift --all` opens one to each member, 64 at a time. */
export const MOST_HELD = 256;
/** Between two dials of a peer that is reached in another way, ms. A new generation of spares ends the pause: the line may have changed. */
export const redialPause = (heartbeat: number, failures: number): number =>
  retryUnreachable(heartbeat) * 2 ** Math.min(failures, 3);
/** Between two tries of a peer's active uplinks while it is dialed at a standby, ms. */
export const leaveStandby = (heartbeat: number): number => Math.min(20_000, 4 * heartbeat);
/** How long a forwarded request waits for a way to its peer, ms: one dial. */
export const WAY_SEARCH = HANDSHAKE_TIMEOUT + 500;
/** How long a lost way, or a member's word for one, still counts, ms: an agent's restart, and the heartbeats that report it. */
export const wayLifetime = (heartbeat: number): number => 3 * heartbeat + HANDSHAKE_TIMEOUT;

/** A peer that does not know us yet will learn of us by gossip; until then we ask again this often, ms. */
export const retryUnknown = (heartbeat: number): number => Math.max(200, heartbeat / 5);

/** So often, with doubling pauses, a peer says that it does not know us before we take it that nobody tells it of us. */
export const UNKNOWN_TRIES = 8;

/** How long the larger peer id waits for the smaller one's handshake before it starts its own, ms. */
export const yieldToSmaller = (heartbeat: number): number => heartbeat / 2;

/** How long the exact place of a fork is looked for before the number that was found is given, ms. */
export const forkSearch = (heartbeat: number): number => 3 * heartbeat;

/** A member that has found a fork reports it within its search and one heartbeat. Twice that lets the report arrive, ms. */
export const forkReport = (heartbeat: number): number => 2 * (forkSearch(heartbeat) + heartbeat);

/** At a start, appends wait at most this long for the first word of a member (own-history rule), ms. */
export const SETTLE_LIMIT = 15_000;
/** Limit of a test of the data planes' ports, ms: beyond what one port is given (src/engines/reach/port-probes.ts). */
export const REACH_LIMIT = 4_000;
/** A port counts as closed only after so many round trips, but within the second time, ms. A link takes two, and its report one more. */
export const REACH_ROUND_TRIPS = 4;
export const MAX_REACH_LIMIT = 3 * REACH_LIMIT;
/** Pause between two questions how far the other side has come with it, ms. */
export const REACH_POLL = 100;
/** How long this side listens for a peer that began one and does not end it, ms. */
export const REACH_ANSWERING = MAX_REACH_LIMIT + REACH_LIMIT;
/**
 * How long after its start a `peers add` still waits for events, ms: what follows takes up to 10 s, and then whoever asked has given up
 * (LAST_TRY). Clocks that differ keep two logs apart for longer than anybody waits.
 */
export const LAST_WAIT = 18_000;
/** How long a member waits for the routes of the hub, ms: setup waits 10 s for its welcome. */
export const ROUTES_LIMIT = 6_000;
/** How long the side that was asked to join holds on to the other one until the log says that it is a member, ms. */
export const JOIN_LIMIT = 30_000;
/**
 * A stranger that calls itself a member (machine/recall.ts): how many at once, and the requests of each within JOIN_LIMIT. The
 * parts of the largest transaction take 40. Both limits begin again after RECALL_PROGRESS verified events.
 */
export const MAX_RECALLS = 4;
export const RECALL_REQUESTS = 64;
export const RECALL_PROGRESS = 100;
/** How long a stranger is refused after its history did not admit it, ms: above its UNKNOWN_TRIES, after which it asks to join. */
export const recallHoldDown = (heartbeat: number): number => 60 * heartbeat;
/** Within this time a member that has lost this host dials it again, ms: `retryUnreachable`, its jitter and a handshake. */
export const dialIn = (heartbeat: number): number => 8 * heartbeat;
/** Refused joins that become events each minute. Further ones reach only the agent's log, so a stranger cannot fill the disk. */
export const REFUSALS_A_MINUTE = 10;
/** How long a host reports a clone after its last probe, ms; a clone probes every 30 s. */
export const CLONE_REPORTED_FOR = 90_000;

/** The delays that the manual states, in milliseconds, each with its page in ops/docs. The model tolerates no others. */

/** behavior.md: `on_failure` applies after 5 s without a link. */
export const MIN_OUTAGE = 5_000;
/** failover.md: a silent failure is noticed, and traffic switches to a fallback exit, within about 15 s. */
export const DETECTION = 15_000;
/** behavior.md: the links to an exit are back within 5 s of the return of its line or agent. */
export const RECONNECT = 5_000;
/** behavior.md: a bypass ends when the exit has been back for 5 s. The delay doubles if the exit fails within ten times the delay. */
export const HOLD_DOWN = { min: 5_000, max: 300_000, relapse: 10 };
/** behavior.md: a service leaves a working fallback exit 10 s later than it would end a bypass. */
export const FALLBACK_HOLD_DOWN = 10_000;
/** sites.md: with a standby hub or a direct link, traffic leaves a dead path within 3 s, and returns after it has worked for up to 15 s. */
export const SECOND_PATH = { leaves: 3_000, returns: 15_000 };
/** behavior.md: the entry reviews its exits once a second. */
export const REVIEW = 1_000;
/** failover.md and behavior.md: traffic leaves a dead path, a closed port or a narrow hop within about 5 s. */
export const PATH_SWITCH = 5_000;
/** failover.md: a connection is reset after 30 s without its own exit, if a fallback exit has taken over. */
export const ORPHANED = 30_000;
/** failover.md: a connection waits for up to 300 s. */
export const RESUME = 300_000;
/** behavior.md: a silent peer shows as unreachable within 30 s. */
export const SILENCE = 30_000;
/** behavior.md: `status` ends within 30 s while members die. */
export const STATUS = 30_000;
/** behavior.md: an agent tries an unreachable peer again every 30 s, and an idle pair exchanges a heartbeat in 25 s. */
export const GOSSIP = 30_000;
/** behavior.md: it tries every 3 s if the two share a service. */
export const PARTNER_RETRY = 3_000;
/** tunnel.md: a peer without traffic gets a probe every 25 s, and a path is down 5 s later (behavior.md). */
export const IDLE_PATH = 30_000;
/** failover.md: a dead standby is reported within about two minutes, and for four minutes after its repair. Traffic leaves it within one. */
export const STANDBY = { down: 120_000, repaired: 240_000, left: 60_000 };
/** tunnel.md: a tunnel that uses TCP tries UDP every 15 s. behavior.md: the choice of a transport lasts 30 s. */
export const PORT_RETRY = 30_000;
/** behavior.md: a period of counted traffic ends after 10 s without such a packet. */
export const COUNT_END = 10_000;
/** behavior.md: the log has each pause of the agent of 5 s or more, dated up to one review early. */
export const MIN_PAUSE = 5_000;
/** behavior.md: a crash is dated up to 10 s early. */
export const ALIVE_MARK = 10_000;
/** behavior.md: a power cut is dated up to 15 minutes early. The simulated disk loses no write. */
export const DISK_MARK = 900_000;
/** behavior.md: the log has the conditions that lasted 5 s after the agent's first 30 s. It sees a change within 15 s. */
export const RECORD = { confirm: 5_000, settle: 30_000, look: 15_000 };
/** behavior.md: a starting agent asks its peers for lost events for up to 15 s. */
export const START_HOLD = 15_000;
/** behavior.md: a restored full member waits at least 40 s. */
export const RESTORE_HOLD = 40_000;
/** history.md: the agent repairs drift at once. Its next pass comes within 2 s. */
export const REPAIR = 2_000;
/** architecture.md: the counters of `usage` are read every 2 s. */
export const READING = 2_000;
/** architecture.md: measurements are stored by the minute. */
export const STORING = 60_000;

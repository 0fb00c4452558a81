/** The model of the line to one peer (`src/native/line`), as the rest of Arctic sees it. */

/** Under this round trip a path is local: `kLocalUs` of src/native/line/feedback.h. */
export const LOCAL_RTT_MS = 2;

/** One direction, measured by the host that sends in it. */
export interface LineDirection {
  /** Bits a second on the wire that Arctic can send; beside other users, its share. 0 before any transfer. */
  readonly rateBits: number;
  /** False while the line has carried all that was offered: `rateBits` is then a lower bound. */
  readonly limitFound: boolean;
  /** The round trip without queues. */
  readonly baseRttMs: number;
  readonly queueMs: number;
  /** Share of packets that the line loses at any load; null until enough were sent. */
  readonly ownLoss: number | null;
  /** Share of recent packets that were lost beyond that, because the line was full. */
  readonly congestionLoss: number;
  /** The line has held flows back within the last second. */
  readonly full: boolean;
  /** Other traffic keeps a queue on the line. */
  readonly shared: boolean;
  /** A relay thread of the sending host has no time left. */
  readonly cpuBound: boolean;
  /** Since the figures were measured. */
  readonly ageMs: number;
  /** They describe the present. Otherwise `full`, `shared` and `cpuBound` are false, and queue and congestion are history. */
  readonly fresh: boolean;
}

export interface Line {
  /** From this host to the peer; absent before the first round trip. TCP links on a path under 2 ms measure nothing. */
  readonly out?: LineDirection;
  /** From the peer, which reports it once a second while connections move data. */
  readonly in?: LineDirection;
}

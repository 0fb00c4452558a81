/** One peer over KCP, as the side that dials it sees it. */
export interface KcpStats {
  /**
   * `unreachable`: nothing answers on UDP; flows go over TCP until something does.
   */
  readonly state: 'trying' | 'up' | 'unreachable';
  /** It is `up`, but has had no acknowledgement for two seconds. */
  readonly isSuspect?: boolean;
  readonly roundTripMs: number;
  /** Share of datagrams that did not arrive, smoothed, of the worse direction that is known; null while neither is. */
  readonly loss: number | null;
  /** How many datagrams that figure rests on; 0 before the peer has reported on enough of them. */
  readonly lossSamples: number;
  readonly flows: number;
  /** Bits a second the path has been seen to carry. */
  readonly bandwidthBits: number;
  /** Parity datagrams sent with each group of 20 now. */
  readonly parity: number;
  readonly sentDatagrams: number;
  readonly sentBytes: number;
  readonly receivedDatagrams: number;
  readonly receivedBytes: number;
  /** Sent and never arrived. */
  readonly missing: number;
  /** Did not arrive here but could be worked out from parity. */
  readonly recovered: number;
  /** Segments that were sent again. */
  readonly repeated: number;
  readonly repeatedBytes: number;
  /** The peer's UDP port as its NAT shows it here. */
  readonly remotePort?: number;
}

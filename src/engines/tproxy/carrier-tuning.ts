export interface CarrierTuningOptions {
  /** SO_MARK of everything the relay dials, and of its carriers: never captured again. */
  readonly ownMark: number;
  /** TCP_CONGESTION of carriers, used where the kernel has it. Default `bbr`. */
  readonly congestionControl?: string;
  /** The same on short paths without loss (path-kind.ts). Default `cubic`. */
  readonly shortCongestionControl?: string;
  /** Send and receive buffer of carriers in bytes. Default 16 MB: a lossy link of 200 Mbit/s and 100 ms needs it. */
  readonly carrierBuffer?: number;
  /** TCP_NOTSENT_LOWAT of carriers in bytes. Default 1 MB; without it large buffers were slower and unsteady. */
  readonly notSentLowWater?: number;
  /** The same on short paths. Default 128 KiB: what waits longer than the caches hold it is copied twice as slowly. */
  readonly shortLowWater?: number;
  /**
   * Bytes of PAD each way that open the windows of a fresh link on a path of 2 ms and more, before a flow needs them.
   * Default 512 KiB; 0 is none.
   */
  readonly training?: number;
  /** Seal with AEGIS-128L on links whose other end has it, too. Default true. */
  readonly aegis?: boolean;
  /** Links to one peer that are trained within 10 s: its first links, and those within an hour of a bulk flow. Default 4. */
  readonly trainedLinks?: number;
}

export type CarrierTuning = Required<CarrierTuningOptions>;

export function completeTuning(given: CarrierTuningOptions): CarrierTuning {
  return {
    ownMark: given.ownMark,
    congestionControl: given.congestionControl ?? 'bbr',
    shortCongestionControl: given.shortCongestionControl ?? 'cubic',
    carrierBuffer: given.carrierBuffer ?? 16 * 1024 * 1024,
    notSentLowWater: given.notSentLowWater ?? 1024 * 1024,
    shortLowWater: given.shortLowWater ?? 128 * 1024,
    training: given.training ?? 512 * 1024,
    trainedLinks: given.trainedLinks ?? 4,
    aegis: given.aegis ?? true,
  };
}

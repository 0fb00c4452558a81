import type { OutcomeCount } from '../vocabulary/deviation.ts';

export const TCP = 6;

/** The packets of one outcome since the last reading of the kernel's counts. */
export interface Growth extends OutcomeCount {
  /** One of them. The addresses are in hex, and the port is the destination's. */
  readonly packet: {
    readonly protocol: number;
    readonly source: string;
    readonly destination: string;
    readonly port: number;
  };
  /** That packet travels from the service's clients to its servers. */
  readonly isFromClient: boolean;
}

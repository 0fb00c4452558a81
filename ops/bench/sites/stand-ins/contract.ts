import type { AnyEvent } from '../../../../events/envelope.ts';

/** A host that sends traffic to the hub's LAN. */
export interface Client {
  readonly namespace: string;
  readonly address: string;
}

/** A branch without an agent. Its gateway is also the one host of its LAN, which has the `address`. */
export interface Shop extends Client {
  /** Of its identity key, in hex. */
  readonly seed: string;
}

/** What the process of the stand-ins reads at its start. */
export interface Crowd {
  readonly shops: readonly Shop[];
  /** The cluster's changes. */
  readonly events: readonly AnyEvent[];
  readonly hubNetwork: string;
}

export const PORTS = { api: 8080, carrier: 61_000, listener: 61_001, tunnel: 51_840, echo: 7_000 } as const;
export const SERVICE_MARK = 0x4100_0001;
export const DEVICE = 'tunnel';

import type { PeerId } from '../../vocabulary/brand.ts';
import type { DataEndpoint, DataPort, DataPorts } from '../../vocabulary/net/data-ports.ts';

/** One try of the ways between this host and a peer. It ends with `end`. */
export interface DataPlaneTry {
  /** Ports at which nobody proved to be the peer; undefined while they are being tried. */
  closed(): readonly DataPort[] | undefined;
  /** What the peer sent to the tunnel port of this host has come in. */
  heard(): boolean;
  end(): void;
}

/** The sockets of it are not this machine's affair. */
export interface DataPlane {
  /** The ports on which this host listens. */
  readonly ports: DataPorts;
  /** Where the traffic to the peer goes, once there is any. */
  inUse?(peer: PeerId): DataEndpoint | undefined;
  /** The tunnel to the peer takes a TCP link. */
  isWithoutUdp?(peer: PeerId): boolean;
  try(peer: PeerId, at: DataEndpoint, token: string): DataPlaneTry;
}

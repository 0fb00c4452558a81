/** The ports of the data planes: carriers over TCP and UDP, and the tunnel. */
export interface DataPorts {
  readonly tproxy_port: number;
  readonly tunnel_port: number;
}

/** An agent announces only other ports than these. */
export const DEFAULT_PORTS: DataPorts = { tproxy_port: 61_000, tunnel_port: 51_840 };

/** The inside ports are those on which the agent listens; absent while they are the same. */
export interface AnnouncedPorts extends DataPorts {
  readonly inside_tproxy_port?: number;
  readonly inside_tunnel_port?: number;
}

export interface DataEndpoint extends DataPorts {
  readonly host: string;
  /** The address of `host` that is in use. Absent until traffic needs it. */
  readonly ip?: string;
}

/** A port that agents reach each other by, beside the API's. */
export interface DataPort {
  readonly protocol: 'tcp' | 'udp';
  readonly port: number;
}

import { ACCESS_CONDITIONS } from './conditions/access.ts';
import { AGENT_CONDITIONS } from './conditions/agent.ts';
import { CLONE_CONDITIONS } from './conditions/clones.ts';
import { CONNECTION_CONDITIONS } from './conditions/connections.ts';
import { CONTAINER_CONDITIONS } from './conditions/container.ts';
import { FAILOVER_CONDITIONS } from './conditions/failover.ts';
import { FORMER_MEMBER_CONDITIONS } from './conditions/former-members.ts';
import { GUARD_CONDITIONS } from './conditions/guard.ts';
import { HOST_CONDITIONS } from './conditions/host.ts';
import { KEPT_SOURCE_CONDITIONS } from './conditions/kept-sources.ts';
import { LICENSE_CONDITIONS } from './conditions/license.ts';
import { LOCAL_NETWORK_CONDITIONS } from './conditions/local-networks.ts';
import { MEASUREMENT_CONDITIONS } from './conditions/measurements.ts';
import { OWN_ADDRESS_CONDITIONS } from './conditions/own-address.ts';
import { PEER_PORT_CONDITIONS } from './conditions/peer-ports.ts';
import { PEER_CONDITIONS } from './conditions/peers.ts';
import { PLACEMENT_CONDITIONS } from './conditions/placement.ts';
import { REPLICATION_CONDITIONS } from './conditions/replication.ts';
import { ROLE_CONDITIONS } from './conditions/roles.ts';
import { ROUTE_GAP_CONDITIONS } from './conditions/route-gaps.ts';
import { SECURITY_CONDITIONS } from './conditions/security.ts';
import { SERVICE_CONDITIONS } from './conditions/services.ts';
import { SITE_CONDITIONS } from './conditions/sites.ts';
import { TRAFFIC_CONDITIONS } from './conditions/traffic.ts';
import { UPLINK_CONDITIONS } from './conditions/uplinks.ts';
import type { Condition } from './contract.ts';

/** Every health condition there is: what doctor, readyz, the metrics and the cluster status know. */
export const CONDITIONS: readonly Condition[] = [
  ...HOST_CONDITIONS,
  ...CONTAINER_CONDITIONS,
  ...AGENT_CONDITIONS,
  ...SECURITY_CONDITIONS,
  ...MEASUREMENT_CONDITIONS,
  ...CLONE_CONDITIONS,
  ...PLACEMENT_CONDITIONS,
  ...LOCAL_NETWORK_CONDITIONS,
  ...SITE_CONDITIONS,
  ...ACCESS_CONDITIONS,
  ...KEPT_SOURCE_CONDITIONS,
  ...ROUTE_GAP_CONDITIONS,
  ...OWN_ADDRESS_CONDITIONS,
  ...PEER_CONDITIONS,
  ...PEER_PORT_CONDITIONS,
  ...UPLINK_CONDITIONS,
  ...REPLICATION_CONDITIONS,
  ...FORMER_MEMBER_CONDITIONS,
  ...LICENSE_CONDITIONS,
  ...ROLE_CONDITIONS,
  ...TRAFFIC_CONDITIONS,
  ...SERVICE_CONDITIONS,
  ...GUARD_CONDITIONS,
  ...CONNECTION_CONDITIONS,
  ...FAILOVER_CONDITIONS,
];

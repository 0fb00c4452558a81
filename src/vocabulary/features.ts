/**
 * Features that a peer must know to take part in, with the first version of the agent that has each.
 *
 * Every agent states its version in two places, also after a downgrade: in the log (`PeerView.agent_version`, known while the
 * peer is away, for decisions) and in the signed handshake (the `version` of a session, never out of date, for wire formats).
 */
export const FEATURES = {
  invitations: { since: '1.5.0', title: 'invitations' },
  tunnelProbes: { since: '1.5.0', title: 'probes of the tunnel' },
  localNetworks: { since: '1.5.0', title: 'routes that exclude local networks' },
  fallbackExits: { since: '1.5.0', title: 'fallback exits' },
  transactionParts: { since: '1.5.0', title: 'large changes that are sent in parts' },
  inventories: { since: '1.6.0', title: 'listing a cluster before a merge' },
  auditScope: { since: '1.6.0', title: 'the scope audit.read' },
  lineTests: { since: '1.6.0', title: 'link tests' },
  announcedPorts: { since: '1.6.0', title: 'ports that differ between peers' },
  natAddresses: { since: '1.6.0', title: 'addresses found behind NAT' },
  chains: { since: '1.6.0', title: 'services that chain through a hub' },
  narrowedRoutes: { since: '1.6.0', title: 'routes with a protocol, ports or exceptions' },
  resumption: { since: '1.6.0', title: 'resumable connections' },
  heldConnections: { since: '1.6.0', title: 'requests to peers that accept no inbound connections' },
  chacha: { since: '1.7.0', title: 'ChaCha20-Poly1305 on links and KCP' },
  outcomes: { since: '1.7.0', title: 'counts of traffic and the history of problems' },
  roles: { since: '1.7.0', title: 'limited members' },
  uplinks: { since: '1.7.0', title: 'several uplinks' },
  historyScope: { since: '1.7.0', title: 'the scope history.read' },
  admissionTerms: { since: '1.8.0', title: 'a role or a replacement that is part of the admission' },
  serviceLocks: { since: '1.8.0', title: 'locked services' },
  restingStandbys: { since: '1.8.0', title: 'a shared probe budget for a metered uplink' },
  siteProofs: { since: '1.8.0', title: 'signed bodies in the requests of limited members' },
  reasons: { since: '1.8.0', title: 'the reason of a change' },
  localWitnesses: { since: '1.8.0', title: 'witnesses of local events' },
  apiLinks: { since: '1.8.0', title: "links on the API's port" },
  tunnelLinks: { since: '1.8.0', title: 'the tunnel over TCP' },
  finalRemovals: { since: '1.9.0', title: "the pinned end of a former member's history" },
  briefAcks: { since: '1.9.0', title: 'brief acknowledgements over KCP' },
  rewindRecords: { since: '1.9.0', title: 'the record of a rewind' },
  standbyResults: { since: '1.9.0', title: 'one verdict on a standby at both ends' },
  keptSources: { since: '1.9.0', title: "services that keep the clients' addresses" },
  silenceLimit: { since: '1.9.0', title: 'probes of an unresponsive peer while idle' },
  trafficClasses: { since: '1.9.0', title: 'traffic classes' },
  standbyUse: { since: '1.9.0', title: 'services that avoid standby uplinks' },
  recordCopies: { since: '1.10.0', title: "copies of the members' records" },
  repeatedHeartbeats: { since: '1.10.0', title: 'short heartbeats at rest' },
  networkRecords: { since: '1.10.0', title: 'the record of local networks' },
  localSites: { since: '1.10.0', title: "routes that exclude the entry's client networks" },
  sites: { since: '1.10.0', title: 'sites' },
  accessRules: { since: '1.11.0', title: 'access rules' },
  savedNumbers: { since: '1.11.0', title: "the saved numbers of the kernel's marks" },
  addedNetworks: { since: '1.11.0', title: 'changes to single networks of a site' },
  localOnlyNetworks: { since: '1.11.0', title: 'local networks of a site' },
  blockedNetworks: { since: '1.11.0', title: 'the block of a network that has left a site' },
  hubRoutes: { since: '1.11.0', title: "the check of a new branch against the hub's routes" },
  internetRoutes: { since: '1.11.0', title: "routes for the internet that except the sites' networks" },
  forwardRules: { since: '1.11.0', title: 'forward rules for carried TCP' },
  hubWithoutLan: { since: '1.11.0', title: 'a hub without networks' },
  tunneledTcp: { since: '1.11.0', title: 'TCP through the tunnel' },
  siteLinks: { since: '1.11.0', title: 'a standby hub and direct links' },
  sparseSessions: { since: '1.11.0', title: 'branches without a session with each other' },
  addressHints: { since: '1.11.0', title: "hints for a peer's address" },
  pairCheck: { since: '1.11.0', title: 'the readiness check for a pair of gateways' },
  timelineActors: { since: '1.11.0', title: "the timeline's filter by author" },
  siteRenames: { since: '1.11.0', title: 'renaming a site with its gateways and services' },
} as const satisfies Record<string, { readonly since: string; readonly title: string }>;

export type Feature = keyof typeof FEATURES;

const VERSION = /^v?(\d+)\.(\d+)\.(\d+)/;

/** An unknown or malformed version supports nothing. */
export function supports(version: string | null | undefined, feature: Feature): boolean {
  const [has, needs] = [VERSION.exec(version ?? ''), VERSION.exec(FEATURES[feature].since)];
  if (has === null || needs === null) return false;
  const differenceAt = (part: number): number => Number(has[part]) - Number(needs[part]);
  return (differenceAt(1) || differenceAt(2) || differenceAt(3)) >= 0;
}

/** Compares the three numbers of two versions. */
export const isOlder = (version: string, than: string): boolean => numbersOf(version) < numbersOf(than);

const numbersOf = (version: string): string => sortable(/\d+\.\d+\.\d+/.exec(version)?.[0] ?? '');

const sortable = (numbers: string): string => numbers.replace(/\d+/g, (part) => part.padStart(10, '0'));

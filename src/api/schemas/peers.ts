import { Type } from 'typebox';
import {
  AddressField,
  ClientIdField,
  EndpointField,
  NameField,
  PeerIdField,
  PortField,
  ServiceIdField,
  SiteIdField,
  UplinkField,
} from '../../../events/catalogue/fields.ts';
import { FallbackField } from '../../../events/catalogue/local.ts';
import { CoversField } from '../../../events/catalogue/site.ts';
import { InventoryItem } from '../../vocabulary/inventory.ts';
import { PEER_SETTINGS, type PeerSettings } from '../../vocabulary/peer-settings.ts';
import { Nullable, Reach, RoleField, SecretText, settingFields, strict, Time, Version } from './fields.ts';
import { Path, UplinkHealth } from './paths.ts';
import { LineNow } from './traffic.ts';

export const ApiAccess = Type.Union([Type.Literal('open'), Type.Literal('internal')]);
export const ClosedPort = Type.Object(
  {
    protocol: Type.Union([Type.Literal('tcp'), Type.Literal('udp')]),
    port: Type.Integer({ minimum: 1, maximum: 65_535 }),
    direction: Type.Union([Type.Literal('out'), Type.Literal('in')], {
      description:
        "`out`: the peer's port is closed to this host. `in`: this host's port is closed to the peer.",
    }),
    host: Type.String({ description: 'The address that was tried.' }),
  },
  strict,
);
const Settings = settingFields<PeerSettings>(PEER_SETTINGS);
const Described = Type.Object(
  {
    id: PeerIdField,
    name: NameField,
    public_key: Type.String({
      pattern: '^([A-Za-z0-9+/]{43}=)?$',
      description: 'Empty while members report conflicting values and the peer itself has not responded.',
    }),
    is_local: Type.Boolean(),
    address: AddressField,
    endpoints: Type.Array(EndpointField),
    inside_address: Nullable(AddressField, {
      description:
        "The agent's local address, if `address` is a public address that the agent discovered behind NAT.",
    }),
    address_hints: Type.Optional(
      Type.Array(AddressField, {
        description: 'Other addresses of the peer that only the queried agent knows. Absent if it has none.',
      }),
    ),
    tproxy_port: Nullable(PortField, {
      description: 'The port for carrier connections, if announced or set.',
    }),
    tunnel_port: Nullable(PortField, { description: 'The port for the tunnel, if announced or set.' }),
    uplinks: Type.Array(UplinkField, {
      description: "The active uplinks. If empty, the peer uses its host's routing.",
    }),
    standby_uplinks: Type.Array(UplinkField, {
      description: 'Uplinks that carry traffic only when all active uplinks have failed.',
    }),
    uplink_addresses: Type.Record(Type.String(), Type.Array(Type.String()), {
      description: 'The IP addresses that its agent last announced, by uplink.',
    }),
    dialed_at: Nullable(
      Type.Object(
        {
          host: Type.String(),
          ip: Type.Optional(Type.String()),
          tproxy_port: PortField,
          tunnel_port: PortField,
        },
        strict,
      ),
      {
        description:
          'Where the queried agent connects to the peer for carrier connections and the tunnel. `ip` is the resolved address of `host`, once a service needs it.',
      },
    ),
    state: Type.Union([
      Type.Literal('pending'),
      Type.Literal('active'),
      Type.Literal('unreachable'),
      Type.Literal('left'),
      Type.Literal('removed'),
    ]),
    reason: Nullable(Type.String()),
    forked_at: Nullable(
      Type.Integer({
        minimum: 1,
        description:
          "Set if the peer's key signed two histories. All hosts ignore the peer's events from this number onward.",
      }),
    ),
    closed_ports: Type.Array(ClosedPort, {
      description: 'Closed ports that the traffic with this peer needs.',
    }),
    api_access: ApiAccess,
    role: RoleField,
    reach: Reach,
    client_networks: Settings.client_networks,
    site_id: Type.Optional(Type.With(SiteIdField, { description: 'The site whose gateway the peer is.' })),
    refused_events: Type.Integer({
      minimum: 0,
      description: 'Events that the peer signed but that its role did not allow.',
    }),
    last_seen_at: Nullable(Time),
    created_at: Time,
    version: Version,
    agent_version: Nullable(Type.String(), {
      description: 'The software version that its agent last announced.',
    }),
    certificate: Nullable(Type.String(), {
      description:
        "SHA-256 fingerprint of the peer's API certificate. Null if the peer has no certificate, is not a member, or has not responded yet.",
    }),
    heard_by: Nullable(Type.Array(PeerIdField), {
      description:
        'The queried agent if it can reach the peer, otherwise the members that can. Null if a member has not responded.',
    }),
    calls_back: Type.Boolean({
      description:
        "True if the queried agent cannot connect to this exit's carrier port, so the exit opens the carrier connections.",
    }),
    fallbacks: Type.Optional(
      Type.Array(FallbackField, {
        description: 'How traffic to the peer works around closed ports. Absent if no workaround is in use.',
      }),
    ),
    reached_by: Nullable(Type.Union([Type.Literal('direct'), Type.Literal('held'), Type.Literal('member')]), {
      description:
        "How the queried agent reaches the peer's API: by connecting to it, over a connection that the peer opened, or through a member. " +
        'Null if the peer is unreachable or is the queried agent.',
    }),
    key_exchange: Type.Optional(
      Type.String({
        description:
          "The key exchange of the peer's session with the queried agent: `X25519+ML-KEM-768`. Absent without a session.",
      }),
    ),
    reached_through: Type.Array(PeerIdField, {
      description: 'The members that forward requests to the peer.',
    }),
  },
  strict,
);
export const Peer = Type.Object({ ...Described.properties, ...Settings, ...Described.properties }, strict);
export const OverUplinks = {
  uplink_states: Type.Optional(
    Type.Array(UplinkHealth, { description: 'Absent for a peer without uplinks.' }),
  ),
  paths: Type.Optional(
    Type.Array(Path, {
      description:
        'The paths from the queried agent to the peer. Absent if they share no service or have no uplinks.',
    }),
  ),
};
/** The answer about one peer. `line` is absent until something was measured. */
export const PeerWithLine = Type.Object(
  { ...Peer.properties, ...OverUplinks, line: Type.Optional(LineNow) },
  strict,
);
export const HintBody = Type.Object({ address: AddressField }, strict);
export const TriedHint = Type.Object(
  {
    peer: PeerWithLine,
    fault: Nullable(Type.String(), {
      description:
        'Why the peer has not proved its key at the address. The agent keeps the hint, and tries it again.',
    }),
  },
  strict,
);
export const PeerParams = Type.Object({ id: PeerIdField }, strict);
export const RemovedPeer = Type.Object(
  {
    deleted: PeerIdField,
    revoked_credentials: Type.Array(ClientIdField, {
      description: 'Credentials that were created on the removed peer.',
    }),
    kept_credential: Nullable(
      Type.String({
        description:
          "This request's credential, if it was also created on the removed peer. Replace the credential, then revoke it.",
      }),
    ),
  },
  strict,
);
export const ReplacePeerBody = Type.Object(
  {
    successor_id: PeerIdField,
    name: Type.Optional(
      Type.With(NameField, {
        description:
          "The name of the replacement. Defaults to the old peer's name if both have the same address, otherwise to the replacement's own name.",
      }),
    ),
  },
  strict,
);
export const ReplacedPeer = Type.Object(
  {
    ...RemovedPeer.properties,
    successor: Peer,
    services: Type.Array(Type.Object({ id: ServiceIdField, name: NameField }, strict), {
      description: 'The services that were moved.',
    }),
  },
  strict,
);
export const AdmissionTerms = {
  role: Type.Optional(RoleField),
  reach: Type.Optional(Reach),
  client_networks: Settings.client_networks,
  covers: Type.Optional(CoversField),
  replaces: Type.Optional(
    Type.With(PeerIdField, {
      description: 'The new host replaces this peer, and inherits its role and reach by default.',
    }),
  ),
};
export const PreviewPeerBody = Type.Object(
  {
    address: AddressField,
    name: Type.Optional(NameField),
    invitation_secret: Type.Optional(SecretText),
    merge: Type.Optional(
      Type.Boolean({ description: 'Keep the peers, services and credentials of both clusters.' }),
    ),
    ...AdmissionTerms,
  },
  strict,
);
export const AddPeerBody = Type.Object(
  {
    ...PreviewPeerBody.properties,
    approved: Type.Optional(
      Type.String({
        pattern: '^[0-9a-f]{64}$',
        description: 'The `digest` of a preview. The request fails if the other cluster has changed since.',
      }),
    ),
  },
  strict,
);
export const MergePreview = Type.Object(
  {
    brings: Type.Array(Type.Object(InventoryItem.properties, strict)),
    digest: Type.String(),
  },
  strict,
);
const UplinkList = Type.Array(UplinkField, {
  maxItems: 16,
  description: 'Replaces the list; an empty one clears it. Both lists together hold at most four uplinks.',
});
export const UpdatePeerBody = Type.Object(
  {
    ...Settings,
    endpoints: Type.Optional(Type.Array(EndpointField, { minItems: 1, maxItems: 16 })),
    reach: Type.Optional(Reach),
    tproxy_port: Type.Optional(Nullable(PortField, { description: 'Null leaves the value unchanged.' })),
    tunnel_port: Type.Optional(Nullable(PortField, { description: 'Null leaves the value unchanged.' })),
    uplinks: Type.Optional(UplinkList),
    standby_uplinks: Type.Optional(UplinkList),
    covers: AdmissionTerms.covers,
  },
  { ...strict, minProperties: 1 },
);
export const ClosedSite = Type.Object(
  { ...RemovedPeer.properties, deleted: SiteIdField, removed_peers: Type.Array(PeerIdField) },
  strict,
);

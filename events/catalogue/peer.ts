import { Type } from 'typebox';
import { MOST_UPLINK_ADDRESSES, MOST_UPLINKS } from '../../src/vocabulary/net/uplinks.ts';
import {
  AddressField,
  ClusterIdField,
  EndpointField,
  EventIdField,
  HashField,
  LicenseIdField,
  NameField,
  PeerIdField,
  PortField,
  PublicKeyField,
  RecordKeyField,
  UplinkField,
} from './fields.ts';

const ApiAccess = Type.Union([Type.Literal('open'), Type.Literal('internal')]);

/** Written by the peer itself at its bootstrap; another origin than the peer registers nobody. */
export const PeerRegistered = Type.Object(
  {
    peer_id: PeerIdField,
    public_key: PublicKeyField,
    name: NameField,
    address: AddressField,
    endpoints: Type.Array(EndpointField, { maxItems: 16 }),
    api_access: ApiAccess,
    cluster_id: ClusterIdField,
    license_id: LicenseIdField,
    version: Type.String({ maxLength: 40 }),
  },
  { additionalProperties: false },
);

/**
 * Written by the member that shook hands with it. Its word for the key counts where the id is made of that key; for an older peer,
 * until the peer's own events have come in.
 */
export const PeerAdmitted = Type.Object(
  {
    peer_id: PeerIdField,
    public_key: PublicKeyField,
    name: Type.Union([NameField, Type.Null()]),
    address: AddressField,
    endpoints: Type.Array(EndpointField, { maxItems: 16 }),
    /**
     * The `peer.left` and `peer.removed` events this admission undoes (`departures` of the peer's view). A departure that no
     * admission names stands for good, so a removed peer never comes back silently or by a race of clocks.
     */
    readmits: Type.Optional(Type.Array(EventIdField, { maxItems: 64 })),
  },
  { additionalProperties: false },
);

export const PeerUpdated = Type.Object(
  {
    name: Type.Optional(NameField),
    address: Type.Optional(AddressField),
    endpoints: Type.Optional(Type.Array(EndpointField, { maxItems: 16 })),
    api_access: Type.Optional(ApiAccess),
    version: Type.Optional(Type.String({ maxLength: 40 })),
  },
  { additionalProperties: false },
);

/** Written beside the `peer.updated` that sets the address, when the agent itself found it on its host. */
export const PeerMoved = Type.Object(
  { from: AddressField, to: AddressField },
  { additionalProperties: false },
);

/** Written beside the `peer.updated` that sets the address to `outside`, where a member has reached the agent through a NAT. */
export const PeerAddressAdopted = Type.Object(
  { inside: AddressField, outside: AddressField },
  { additionalProperties: false },
);

/** The ports that other peers dial for carriers and for the tunnel, by the settings of the agent itself. */
export const PeerPortsAnnounced = Type.Object(
  {
    tproxy_port: PortField,
    tunnel_port: PortField,
    /** Those on which it listens, where a NAT forwards other numbers to them. */
    inside_tproxy_port: Type.Optional(PortField),
    inside_tunnel_port: Type.Optional(PortField),
  },
  { additionalProperties: false },
);

/** The same by an operator's word. */
export const PeerPortsSet = Type.Object(
  { tproxy_port: Type.Optional(PortField), tunnel_port: Type.Optional(PortField) },
  { additionalProperties: false },
);

const Uplinks = Type.Array(UplinkField, { maxItems: MOST_UPLINKS });

/** Always both lists, so that two concurrent declarations cannot mix into an invalid one. */
export const PeerUplinksSet = Type.Object(
  { uplinks: Uplinks, standby_uplinks: Uplinks },
  { additionalProperties: false },
);

/** The IP addresses of each uplink, by its name. It counts only if the peer itself wrote it. */
export const PeerUplinksAnnounced = Type.Object(
  {
    uplink_addresses: Type.Record(
      RecordKeyField,
      Type.Array(Type.String({ maxLength: 45 }), { maxItems: MOST_UPLINK_ADDRESSES }),
      { maxProperties: MOST_UPLINKS },
    ),
  },
  { additionalProperties: false },
);

export const PeerForwardRulesSet = Type.Object(
  { forward_rules: Type.Union([Type.Literal('apply'), Type.Literal('skip')]) },
  { additionalProperties: false },
);

export const PeerLeft = Type.Object({ peer_id: PeerIdField }, { additionalProperties: false });

/** One of two events under one number: with `body` (the hashed bytes) and the origin's signature over its hash it proves itself. */
const Branch = Type.Object(
  {
    id: EventIdField,
    hash: HashField,
    /** Null: the event is not the last of its transaction, or its bytes are too many; the member that found the fork keeps them. */
    body: Type.Union([Type.String({ maxLength: 16_384 }), Type.Null()]),
    signature: Type.Union([Type.String({ pattern: '^[A-Za-z0-9+/]{86}==$' }), Type.Null()]),
  },
  { additionalProperties: false },
);

/**
 * Written by a member that holds one history of a peer and was offered another. From `seq` on nothing of that peer counts,
 * whichever of the two a host holds: the lowest number any member gave is where its history ends everywhere.
 */
export const PeerForked = Type.Object(
  { peer_id: PeerIdField, seq: Type.Integer({ minimum: 1 }), first: Branch, second: Branch },
  { additionalProperties: false },
);

export const PeerRemoved = Type.Object(
  {
    peer_id: PeerIdField,
    /** Last `config` sequence number of the removed peer that stands; later ones are refused everywhere. */
    last_seq: Type.Integer({ minimum: 0 }),
    /**
     * Removals that this one only extends to later events of the peer. It is undone together with them. Agents since 1.9 follow
     * `peer.history_pinned` instead.
     */
    extends: Type.Optional(Type.Array(EventIdField, { minItems: 1, maxItems: 64 })),
  },
  { additionalProperties: false },
);

export const MAX_DEPARTURES = 64;

/**
 * The entity is a former member. Its history is the chain that ends with this event, and nothing else that it signs counts
 * (roles/ends.ts). An admission that undoes one of the `departures` undoes the pin.
 */
export const PeerHistoryPinned = Type.Object(
  {
    last_seq: Type.Integer({ minimum: 0 }),
    hash: HashField,
    /** The time of the first pin. A full member that had stored later events by then repeats it with a larger `last_seq`. */
    as_of_ms: Type.Integer({ minimum: 0 }),
    departures: Type.Array(EventIdField, { minItems: 1, maxItems: MAX_DEPARTURES }),
    /** One of the departures is the peer's own leave. A host that holds another chain of the peer cannot see that event. */
    left: Type.Boolean(),
  },
  { additionalProperties: false },
);

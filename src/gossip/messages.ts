import { type Static, type TSchema, Type } from 'typebox';
import { Compile } from 'typebox/compile';
import {
  AddressField,
  ClusterIdField,
  CustomerIdField,
  EndpointField,
  LicenseIdField,
  NameField,
  PeerIdField,
  PublicKeyField,
} from '../../events/catalogue/fields.ts';
import { LicenseDocument } from '../../events/catalogue/license.ts';
import { MAX_PAGE_LENGTH, Mark } from '../audit/record-page.ts';
import { ML_KEM } from '../identity/hybrid.ts';
import { InventoryItem } from '../vocabulary/inventory.ts';
import { exceededJsonLimit } from '../vocabulary/json-limits.ts';

/**
 * What two agents say to each other. Handshake messages are plain JSON and prove themselves by signatures; everything else is
 * JSON inside a sealed body. Unknown fields are let through so that a newer agent may say more; unknown kinds are refused.
 */
export const HANDSHAKE_PATH = '/v1/peer/handshake';
export const GOSSIP_PATH = '/v1/peer/gossip';

const Bytes32 = Type.String({ pattern: '^[A-Za-z0-9+/]{43}=$' });
const Signature = Type.String({ pattern: '^[A-Za-z0-9+/]{86}==$' });
const bytesField = (count: number) =>
  Type.String({ pattern: '^[A-Za-z0-9+/]+={0,2}$', maxLength: 4 * Math.ceil(count / 3) });
const Time = Type.Integer({ minimum: 0, maximum: 281_474_976_710_655 });
const Seq = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });
const Hash = Type.String({ pattern: '^[0-9a-f]{64}$' });
/** SHA-256, as `openssl x509 -fingerprint -sha256` prints it. */
const Fingerprint = Type.String({ pattern: '^([0-9A-F]{2}:){31}[0-9A-F]{2}$' });
const Sealed = Type.String({ minLength: 24, pattern: '^[A-Za-z0-9+/]+={0,2}$' });

const Party = Type.Object({
  peer_id: PeerIdField,
  public_key: PublicKeyField,
  customer_id: CustomerIdField,
  license_id: LicenseIdField,
  cluster_id: ClusterIdField,
  name: NameField,
  address: AddressField,
  endpoints: Type.Array(EndpointField, { maxItems: 16 }),
  version: Type.String({ maxLength: 40 }),
});

export const Hello = Type.Object({
  kind: Type.Literal('hello'),
  protocols: Type.Array(Type.Integer({ minimum: 1, maximum: 1_000 }), { minItems: 1, maxItems: 8 }),
  intent: Type.Union([Type.Literal('join'), Type.Literal('member')]),
  to: Type.Union([PeerIdField, Type.Null()]),
  challenge: Bytes32,
  ephemeral: Bytes32,
  ml_kem: Type.Optional(bytesField(ML_KEM.key)),
  time: Time,
  from: Party,
  /** In the probe of a clone (machine/clones.ts): a signature by the receiver's own key. */
  clone_proof: Type.Optional(Signature),
});
export type Hello = Static<typeof Hello>;

export const Answer = Type.Object({
  kind: Type.Literal('answer'),
  protocol: Type.Integer({ minimum: 1, maximum: 1_000 }),
  nonce: Bytes32,
  ephemeral: Bytes32,
  ml_kem: Type.Optional(bytesField(ML_KEM.ciphertext)),
  time: Time,
  from: Party,
  signature: Signature,
});
export type Answer = Static<typeof Answer>;

const SessionId = Type.String({ pattern: '^[0-9a-f]{32}$' });
/** `sealed` opens to `Credentials`: nobody on the path sees a license or a member list. */
export const Confirm = Type.Object({ kind: Type.Literal('confirm'), session: SessionId, sealed: Sealed });
export type Confirm = Static<typeof Confirm>;
export const Accepted = Type.Object({ kind: Type.Literal('accepted'), session: SessionId, sealed: Sealed });
export type Accepted = Static<typeof Accepted>;

/** The initiator's proof comes with its license; only then does the responder show its own. */
export const Credentials = Type.Object({
  /** Initiator only: the responder's signature stands in its answer. */
  signature: Type.Optional(Signature),
  license: LicenseDocument,
  /** Members of the sender's cluster, for the node cap over the union. */
  members: Type.Array(PeerIdField, { maxItems: 100_000 }),
  /** Last sequence number the sender holds of the receiver's own events (own-history rule). */
  holds: Seq,
  /** Of the certificate its API shows, so that requests can be sent on to it without an authority that vouches for it. */
  certificate: Type.Optional(Fingerprint),
  /** Initiator only: the secret of an invitation that the responder issued. */
  invitation: Type.Optional(Type.String({ maxLength: 100 })),
  /** The sender's signature that it is the guest (events/roles/consent.ts): with an invitation, or in answer to `limits`. */
  consent: Type.Optional(Signature),
  /** From the guest of a join: every peer in its history, departed ones included. */
  known_peers: Type.Optional(Type.Array(PeerIdField, { maxItems: 100_000 })),
  /** In answer to a join: a newcomer records the responder's own address, and not the one that it has dialed. */
  keeps_address: Type.Optional(Type.Boolean()),
  /** In a join: the initiator admits the responder as a limited member. */
  limits: Type.Optional(Type.Boolean()),
  /** In a join: a responder of 1.11 must wait for the initiator's log. Later ones always do. */
  closed: Type.Optional(Type.Boolean()),
  /** The initiator asks only for the responder's `inventory`; nobody is admitted. */
  preview: Type.Optional(Type.Boolean()),
  /** From the guest of a join, and in answer to `preview`. */
  inventory: Type.Optional(Type.Array(InventoryItem)),
  /** With an invitation: the initiator's operator asks for a merge. */
  merge: Type.Optional(Type.Boolean()),
  /** Digest of the inventory that the initiator's operator approved. */
  approved: Type.Optional(Hash),
});
export type Credentials = Static<typeof Credentials>;

/** `[origin, seq, hash of that event]` for every origin held. */
const Vector = Type.Array(Type.Tuple([PeerIdField, Seq, Hash]), { maxItems: 100_000 });
export type Vector = Static<typeof Vector>;

const Age = Type.Union([Time, Type.Null()]);
/** `StandbyResult` of src/engines/contract.ts. */
const StandbyResult = Type.Tuple([
  Type.Integer({ minimum: 0, maximum: 255 }),
  Type.String({ maxLength: 16 }),
  Type.Enum(['probing', 'up', 'suspect', 'down']),
  Age,
  Age,
  Age,
  Type.Boolean(),
]);

const ReportVersion = Type.String({ maxLength: 16 });
const Rate = Type.Tuple([
  Type.String({ maxLength: 40 }),
  Type.Union([Type.Number({ minimum: 0, maximum: 1e6 }), Type.Null()]),
  Type.Number({ minimum: 0, maximum: 1e13 }),
]);
export const MAX_RATES = 2_000;

/** What every heartbeat says about its sender. */
const State = Type.Object({
  /** SHA-256 over the sender's vector: equal means both hold the same history. */
  digest: Hash,
  head: Seq,
  projection: Type.Union([Hash, Type.Null()]),
  /** The sender could not store the last events that it received. */
  unwritable: Type.Optional(Type.Boolean()),
  /** The sender has found a second history of its own, and waits for its operator. */
  forked: Type.Optional(Type.Boolean()),
  /** The first events of the sender's histories that were given up, by number and hash (machine/rewind.ts). */
  abandoned: Type.Optional(Type.Array(Type.Tuple([Seq, Hash]), { maxItems: 64 })),
  /** The sender's probes of the standby paths to the receiver (src/paths/standby.ts). */
  standbys: Type.Optional(Type.Array(StandbyResult, { maxItems: 64 })),
  /** The sender cannot dial the receiver, and asks it to hold connections. */
  hold: Type.Optional(Type.Boolean()),
  /** It has none of those connections left. */
  spent: Type.Optional(Type.Boolean()),
  /** Peers that the sender cannot reach, not even through a member. Even an empty list asks for `passes`. */
  misses: Type.Optional(Type.Array(PeerIdField, { maxItems: 1_000 })),
  /** For the peers that the receiver misses: whether the sender hears them. */
  hears: Type.Optional(Type.Array(Type.Tuple([PeerIdField, Type.Boolean()]), { maxItems: 1_000 })),
  /** The sender passes connections on to every member `except` these. All but those `behind` hold the sender's history. */
  passes: Type.Optional(
    Type.Object({
      except: Type.Array(PeerIdField, { maxItems: 1_000 }),
      behind: Type.Optional(Type.Array(PeerIdField, { maxItems: 1_000 })),
    }),
  ),
  /** From a full member: the digest of its list of members, and two bits for each of them (machine/reports.ts). */
  report: Type.Optional(
    Type.Object({ members: Type.String({ pattern: '^[0-9a-f]{16}$' }), states: bytesField(25_000) }),
  ),
  /** To a holder: the version of the sender's report on itself, and its `Rate`s (machine/host-reports.ts). */
  status: Type.Optional(ReportVersion),
  rates: Type.Optional(Type.Array(Rate, { maxItems: MAX_RATES })),
});
export type State = Static<typeof State>;

/**
 * Events of one origin, in order. `position` is the sender's own affair and does not travel. Only what gossip itself looks at
 * is checked here; the log judges the rest, so that an event of a newer agent does not cost the whole message.
 */
const TravellingEvent = Type.Object({
  seq: Type.Integer({ minimum: 1, maximum: Number.MAX_SAFE_INTEGER }),
  hash: Hash,
});
/** A signed note (events/proof/signed-note.ts) with a few cosignatures at most. */
const Note = Type.String({ maxLength: 16_384 });
const Batch = Type.Object({
  origin: PeerIdField,
  events: Type.Array(TravellingEvent, { maxItems: 100_000 }),
});
export type Batch = Static<typeof Batch>;

const Parcel = Type.Object({
  batches: Type.Array(Batch, { maxItems: 1_000 }),
  /** The last batch ends inside a transaction, and the next message continues it (machine/parts.ts). */
  more: Type.Optional(Type.Boolean()),
});
export type Parcel = Static<typeof Parcel>;

/** A port of the data planes. */
const DataPortMessage = Type.Object({
  protocol: Type.Union([Type.Literal('tcp'), Type.Literal('udp')]),
  port: Type.Integer({ minimum: 1, maximum: 65_535 }),
});
export type DataPortMessage = Static<typeof DataPortMessage>;
const DataPorts = Type.Array(DataPortMessage, { maxItems: 8 });

export const MAX_ROUTED = 100_000;
const Routed = Type.Object({
  cidr: Type.String({ maxLength: 49 }),
  gateway: Type.Union([Type.String({ maxLength: 45 }), Type.Null()]),
});

const Port = Type.Integer({ minimum: 1, maximum: 65_535 });
const Ip = Type.String({ pattern: '^[0-9a-f.:]{2,45}$' });
/** What a branch tells another one about itself, to find a direct path (src/direct). */
const Offer = Type.Object({
  /** Those of its uplink. */
  addresses: Type.Array(Ip, { maxItems: 2 }),
  tunnel_port: Port,
  relay_port: Port,
  is_answer: Type.Boolean(),
  /** A key of `WAY_REASONS`. The sender takes no part. */
  refusal: Type.Optional(Type.String({ maxLength: 40 })),
});
export type Offer = Static<typeof Offer>;
/** A branch as the hub sees it: behind its NAT, and over a line of this quality. */
const Seen = Type.Object({
  ip: Ip,
  tunnel_port: Port,
  relay_port: Type.Optional(Port),
  rtt_ms: Type.Number({ minimum: 0, maximum: 1e6 }),
  loss: Type.Number({ minimum: 0, maximum: 1 }),
});
export type Seen = Static<typeof Seen>;

export const Request = Type.Union([
  /** `recent`: digests the sender had a moment ago, so that a receiver who is only that far behind need not list what it holds. */
  Type.Object({
    kind: Type.Literal('ping'),
    state: State,
    recent: Type.Optional(Type.Array(Hash, { maxItems: 64 })),
    /** The sender proposes a rest (machine/rest.ts). */
    rest: Type.Optional(Type.Boolean()),
  }),
  Type.Object({ kind: Type.Literal('push'), ...Parcel.properties }),
  /** The sender's vector, or the part of it that has just changed: the receiver pulls what it lacks, at its own pace. */
  Type.Object({ kind: Type.Literal('offer'), vector: Vector }),
  Type.Object({
    kind: Type.Literal('pull'),
    /** Events of an origin after a sequence number. */
    wants: Type.Array(Type.Tuple([PeerIdField, Seq]), { maxItems: 1_000 }),
  }),
  Type.Object({ kind: Type.Literal('probe'), target: PeerIdField }),
  Type.Object({ kind: Type.Literal('probed'), target: PeerIdField }),
  /** The sender's newest checkpoint, to be compared and cosigned. */
  Type.Object({ kind: Type.Literal('witness'), note: Note }),
  /** The same for the sender's local events. Without an offer it only asks for the checkpoint that the receiver holds. */
  Type.Object({
    kind: Type.Literal('witness_local'),
    offer: Type.Optional(Type.Object({ note: Note, proof: Type.Array(Bytes32, { maxItems: 64 }) })),
  }),
  /** A full member asks for the page of the receiver's record after the first of these marks that its log has. */
  Type.Object({
    kind: Type.Literal('copy'),
    marks: Type.Array(Mark, { maxItems: 64 }),
    /** The receiver first appends its damped events, because no later request may follow. */
    flush: Type.Optional(Type.Boolean()),
  }),
  /** Are the ports of the data planes open? With `found`, the sender's conclusion: closed from there to here, and from here to there. */
  Type.Object({
    kind: Type.Literal('reach'),
    token: SessionId,
    found: Type.Optional(Type.Object({ out: DataPorts, in: DataPorts })),
  }),
  /** The sender has dialed this IP address to deliver the request (machine/sightings.ts). Null withdraws the last one. */
  Type.Object({
    kind: Type.Literal('sighted'),
    host: Type.Union([Type.String({ maxLength: 45 }), Type.Null()]),
    /** From a limited member: the hint at which it dials the receiver. */
    hint: Type.Optional(AddressField),
  }),
  Type.Object({ kind: Type.Literal('bye') }),
  /** Asks the hub for its private routes (machine/routed-networks.ts). */
  Type.Object({ kind: Type.Literal('routes') }),
  /** Asks the other gateway of the sender's site which sites it cannot reach (src/health/pair.ts). */
  Type.Object({ kind: Type.Literal('missed_sites') }),
  /** Asks for the receiver's report on itself, or for the one that it holds `of` another member. */
  Type.Object({
    kind: Type.Literal('status'),
    of: Type.Optional(PeerIdField),
    known: Type.Optional(ReportVersion),
  }),
  /** To a hub, which passes the offer on to that branch as `introduced`. There, `peer` is its author (machine/introductions.ts). */
  Type.Object({ kind: Type.Literal('introduce'), peer: PeerIdField, offer: Offer }),
  Type.Object({
    kind: Type.Literal('introduced'),
    peer: PeerIdField,
    offer: Offer,
    seen: Type.Optional(Seen),
    /** The receiver's own address, as the hub sees it. */
    own_ip: Type.Optional(Ip),
  }),
  /** These two travel in a CONNECT request (held/connections.ts). */
  Type.Object({ kind: Type.Literal('park'), generation: Type.String({ pattern: '^[0-9a-f]{16}$' }) }),
  Type.Object({ kind: Type.Literal('splice'), target: PeerIdField }),
]);
export type Request = Static<typeof Request>;

export const Reply = Type.Union([
  /**
   * When the digests differ, the vector comes along; or only what was `added` since the receiver had the digest of the ping; or
   * nothing, when its own digest is among the recent ones of the ping, which tells the sender all.
   */
  Type.Object({
    kind: Type.Literal('pong'),
    state: State,
    vector: Type.Optional(Vector),
    added: Type.Optional(Vector),
    /** The sender agrees to the ping's rest. */
    rest: Type.Optional(Type.Boolean()),
  }),
  /** What the receiver holds now of the origins that were pushed. */
  Type.Object({ kind: Type.Literal('ack'), have: Type.Array(Type.Tuple([PeerIdField, Seq])) }),
  Type.Object({ kind: Type.Literal('events'), ...Parcel.properties }),
  Type.Object({ kind: Type.Literal('routed'), networks: Type.Array(Routed, { maxItems: MAX_ROUTED }) }),
  Type.Object({
    kind: Type.Literal('missed_sites'),
    sites: Type.Array(Type.String({ maxLength: 64 }), { maxItems: 10_000 }),
  }),
  /** Without `text` if the asker knows this version. */
  Type.Object({ kind: Type.Literal('status'), version: ReportVersion, text: Type.Optional(Type.String()) }),
  /** The checkpoint with the receiver's cosignature; null when it gives none (yet). Of local events: the last that it has cosigned. */
  Type.Object({ kind: Type.Literal('witnessed'), note: Type.Union([Note, Type.Null()]) }),
  /** `PageAnswer` of src/audit/copies.ts. */
  Type.Object({
    kind: Type.Literal('copied'),
    after: Type.Union([Mark, Type.Null()]),
    page: Type.Optional(
      Type.Object({ text: Type.String({ maxLength: MAX_PAGE_LENGTH }), signature: Signature }),
    ),
  }),
  /** Ports of the sender of the question that the receiver does not reach (null: not known yet), and whether its token came in. */
  Type.Object({
    kind: Type.Literal('reached'),
    closed: Type.Union([DataPorts, Type.Null()]),
    heard: Type.Boolean(),
  }),
  /** Answers `park` and `splice`. The certificate is that of the splice's target. */
  Type.Object({
    kind: Type.Literal('granted'),
    certificate: Type.Optional(Fingerprint),
    refused: Type.Optional(Type.Union([Type.Literal('no_way'), Type.Literal('busy')])),
  }),
  /** `silent`: the peer that was asked to probe another has no answer of that one either. */
  Type.Object({ kind: Type.Literal('ok'), silent: Type.Optional(Type.Boolean()) }),
]);
export type Reply = Static<typeof Reply>;

const reader = <S extends TSchema>(schema: S) => {
  const check = Compile(schema);
  return (value: unknown): Static<S> | undefined => (check.Check(value) ? (value as Static<S>) : undefined);
};

export const readHello = reader(Hello);
export const readAnswer = reader(Answer);
export const readConfirm = reader(Confirm);
export const readAccepted = reader(Accepted);
export const readCredentials = reader(Credentials);
export const readRequest = reader(Request);
export const readReply = reader(Reply);

/** Parses a plain JSON body; undefined when it is none. */
export function parseJson(body: Uint8Array): unknown {
  try {
    const text = Buffer.from(body.buffer, body.byteOffset, body.length).toString('utf8');
    return exceededJsonLimit(text) === undefined ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}

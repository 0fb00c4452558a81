/**
 * How an invited host fetches the license before it has an identity of its own. The member signs an X25519 key; the new host checks
 * the signer against the invitation's pin, and seals the secret to that key. Only these two can read the secret and the answer.
 */
import { createCipheriv, createDecipheriv, hkdfSync } from 'node:crypto';
import { verifyPortable } from '../../events/proof/ed25519.ts';
import type { Random } from '../vocabulary/clock.ts';
import type { BranchReach, UsedNetwork } from '../vocabulary/sites.ts';
import type { Identity } from './contract.ts';
import { isIssuedBy } from './invitation.ts';
import { createEphemeral, type Ephemeral } from './key-schedule.ts';

/** All fields of these two are base64. */
export interface SignedKey {
  readonly public_key: string;
  readonly exchange_key: string;
  readonly signature: string;
}

export interface SealedSecret {
  readonly exchange_key: string;
  readonly sealed: string;
  /** A sealed `HostReport`. */
  readonly host?: string | undefined;
}

/** What a host with a shared invitation says about itself. */
export interface HostReport {
  /** Of the secret that the host has made for itself. */
  readonly secret_hash: string;
  readonly name: string;
  readonly macs: readonly string[];
  readonly lans: readonly string[];
}

/** All that the holder of a shared invitation is told. Once it is admitted, its own secret is an invitation. */
export interface Ticket {
  readonly host_id: string;
  readonly is_admitted: boolean;
}

/** Present if the invitation lets the host become a gateway. */
export interface SiteOffer {
  readonly hub: string;
  readonly hub_networks: readonly string[];
  readonly branches_reach: BranchReach;
  /** The host's site becomes the standby hub. */
  readonly standby_hub?: true | undefined;
  /** A new site may overlap none of these. */
  readonly taken: readonly UsedNetwork[];
  /** The existing site that the host joins, with the number of its gateways so far. */
  readonly site?:
    | {
        readonly name: string;
        readonly networks: readonly string[];
        readonly shared_address: string | null;
        readonly gateways: number;
      }
    | undefined;
}

/** What the holder of a valid invitation is told. */
export interface Welcome {
  readonly license: unknown;
  /** The member's trust roots, in base64. */
  readonly roots: readonly string[];
  /** The member's name. */
  readonly name: string;
  /** The IP address that the request came from. */
  readonly seen: string;
  /** Of the limited member that the invitation admits; null for a full one. A member before v1.8 does not say. */
  readonly reach?: readonly string[] | null | undefined;
  /** The networks that the invitation grants. A member before v1.10 does not say. */
  readonly client_networks?: readonly string[] | undefined;
  readonly sites?: SiteOffer | undefined;
  /** The name of the peer whose place the host takes. */
  readonly replaces?: string | undefined;
  /** The name for an admitted host, because all hosts of an image have one host name. */
  readonly host_name?: string | undefined;
}

const NONCE = 12;
const TAG = 16;

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');
const bytesOf = (text: string): Buffer => Buffer.from(text, 'base64');
const signedBytes = (key: Uint8Array): Buffer => Buffer.concat([Buffer.from('arctic v1 welcome key\0'), key]);

/** One key a direction. Throws for a remote key that is malformed or of low order. */
function keysOf(own: Ephemeral, remote: Uint8Array, side: 'member' | 'guest') {
  const shared = own.agree(remote);
  const salt = Buffer.concat(side === 'member' ? [own.publicKey, remote] : [remote, own.publicKey]);
  const key = (label: string) =>
    Buffer.from(hkdfSync('sha256', shared, salt, `arctic v1 welcome ${label}`, 32));
  return { request: key('request'), answer: key('answer') };
}

/** The nonce is random, because a replayed request is answered under the same key. */
function seal(key: Buffer, text: string, random: Random): string {
  const nonce = random.bytes(NONCE);
  const cipher = createCipheriv('aes-256-gcm', key, nonce);
  return base64(Buffer.concat([nonce, cipher.update(text, 'utf8'), cipher.final(), cipher.getAuthTag()]));
}

function open(key: Buffer, sealed: string): string {
  const bytes = bytesOf(sealed);
  const cipher = createDecipheriv('aes-256-gcm', key, bytes.subarray(0, NONCE), { authTagLength: TAG });
  cipher.setAuthTag(bytes.subarray(-TAG));
  return Buffer.concat([cipher.update(bytes.subarray(NONCE, -TAG)), cipher.final()]).toString('utf8');
}

function unlessForged<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** The member's side. Its key lives in memory until the agent stops, so it keeps nothing for a stranger. */
export function createWelcomeDesk(identity: Identity, random: Random) {
  const own = createEphemeral(random.bytes(32));
  const key: SignedKey = {
    public_key: base64(identity.publicKey),
    exchange_key: base64(own.publicKey),
    signature: base64(identity.sign(signedBytes(own.publicKey))),
  };
  return {
    key,
    /** Undefined unless the request was sealed to this key. */
    open: (request: SealedSecret) =>
      unlessForged(() => {
        const keys = keysOf(own, bytesOf(request.exchange_key), 'member');
        return {
          secret: open(keys.request, request.sealed),
          host:
            request.host === undefined
              ? undefined
              : (JSON.parse(open(keys.request, request.host)) as unknown),
          seal: (answer: Welcome | Ticket) => seal(keys.answer, JSON.stringify(answer), random),
        };
      }),
  };
}

/** The new host's side. Undefined unless the member that the invitation pins has signed the key. */
export const askForWelcome = (secret: string, key: SignedKey, random: Random, host?: HostReport) =>
  unlessForged(() => {
    const [signer, remote] = [bytesOf(key.public_key), bytesOf(key.exchange_key)];
    if (!isIssuedBy(secret, signer) || !verifyPortable(signer, signedBytes(remote), bytesOf(key.signature)))
      return undefined;
    const own = createEphemeral(random.bytes(32));
    const keys = keysOf(own, remote, 'guest');
    const request: SealedSecret = {
      exchange_key: base64(own.publicKey),
      sealed: seal(keys.request, secret, random),
      ...(host && { host: seal(keys.request, JSON.stringify(host), random) }),
    };
    return {
      request,
      /** Undefined unless that member sealed it. */
      open: (sealed: string) => unlessForged((): Welcome | Ticket => JSON.parse(open(keys.answer, sealed))),
    };
  });

import { join } from 'node:path';
import type { Welcome } from '../../src/identity/welcome.ts';
import type { Declared } from '../../src/vocabulary/net/uplinks.ts';
import type { BranchReach } from '../../src/vocabulary/sites.ts';
import { parseExpiry } from '../commands/license-issuer.ts';
import type { Context } from '../context.ts';
import type { TlsAnswer } from './certificate.ts';

export type OnFailure = 'direct' | 'reject';
export type NextHost = 'branch' | 'standby-hub' | 'second-gateway';
export type Transport = 'tcp' | 'kcp' | 'auto';

/** How this host connects its site. */
export interface SitePlan {
  /** `hub` and `branch` create a site, and `gateway` joins one. `one-way` creates only a service to the hub. */
  readonly kind: 'hub' | 'branch' | 'gateway' | 'one-way';
  /** The existing site: the one to join, or the hub of a one-way service. */
  readonly name?: string | undefined;
  /** The networks of the site. For `one-way`, those that the service reaches. */
  readonly networks: readonly string[];
  readonly branchesReach?: BranchReach;
  readonly sharedAddress?: string;
}

/** The rights of this host in its cluster. */
export type Terms = Pick<Welcome, 'reach' | 'client_networks' | 'sites'> & {
  readonly isHub?: true | undefined;
};

/** What setup was told about this host. Written to the state file after every answer; it holds no secret. */
export interface Answers {
  /** HOST:PORT of a member; null: this is the first peer. */
  readonly join?: string | null | undefined;
  /** That address came with an invitation. */
  readonly invited?: boolean;
  /** The operator chose "Connect offices" for a new cluster. */
  readonly isHub?: boolean | undefined;
  readonly site?: SitePlan | undefined;
  readonly license?: LicenseAnswer | undefined;
  readonly name?: string;
  readonly parent?: string;
  /** HOST:PORT for other peers; null: the one that the agent finds. */
  readonly address?: string | null | undefined;
  /** The public numbers of TPROXY_PORT and TUNNEL_PORT. */
  readonly tproxyPort?: number | undefined;
  readonly tunnelPort?: number | undefined;
  /** Undefined: they stay as they are. */
  readonly uplinks?: Declared | undefined;
  /** Null: the agent's own certificate, or the one that is configured already. */
  readonly tls?: TlsAnswer | null;
  /** No other cluster may add this first host. */
  readonly closed?: boolean;
  /** Of the limited member that the first invitation admits. Null: it admits a full one. */
  readonly reach?: readonly string[] | null;
  /** The client networks that this invitation grants. */
  readonly nextClients?: readonly string[] | undefined;
  /** For whom the head office's first invitation is. */
  readonly nextHost?: NextHost | undefined;
  readonly onFailure?: OnFailure | undefined;
  readonly keepSource?: boolean | undefined;
  /** Of a new service. Undefined: the API's default. */
  readonly transport?: Transport | undefined;
}

/** The member to join through. Never saved: the secret is enough to join. */
export interface Joining {
  readonly address: string;
  readonly secret?: string | undefined;
  readonly welcome?: Welcome | undefined;
}

type WithoutDefault =
  'site' | 'reach' | 'nextClients' | 'nextHost' | 'keepSource' | 'uplinks' | 'tproxyPort' | 'tunnelPort';

/** The answers, with a default for each one that is missing. */
export interface Plan
  extends Required<Omit<Answers, 'join' | 'invited' | 'isHub' | WithoutDefault>>,
    Pick<Answers, WithoutDefault> {
  readonly joining: Joining | null;
}

/** Issued here, by a root that is made when there is none in the directory. */
export interface Issued {
  readonly kind: 'issue';
  readonly customer: string;
  readonly directory: string;
  /** As `license issue --expires` takes it. */
  readonly expires: string;
  readonly maxNodes: number;
  readonly maxServices: number;
}

export type LicenseAnswer =
  /** A document on this host. Its public root, if that is not trusted here yet, is a file or the key itself. */
  | { readonly kind: 'file'; readonly path: string; readonly rootFile?: string | undefined }
  | { readonly kind: 'invited'; readonly until: string }
  | Issued;

export const expiryDate = ({ expires }: Issued, now: number): string =>
  new Date(parseExpiry(expires, now)).toISOString().slice(0, 10);

/** Where a license is kept that came from no file: received, pasted, or issued here. */
export const keptLicense = (configDir: string): string => join(configDir, 'license.json');

export const pathOfLicense = (license: LicenseAnswer, configDir: string): string =>
  license.kind === 'file' ? license.path : keptLicense(configDir);

export interface ServiceAnswer {
  readonly name: string;
  /** Peer id. */
  readonly target: string;
  readonly targetName: string;
  /** One or more networks, with commas between them. */
  readonly destination: string;
  /** The route names this site in place of those networks. */
  readonly destSite?: string | undefined;
  readonly onFailure?: OnFailure;
  readonly transport?: Transport;
  readonly keepSource?: true;
  /** ADDRESS:PORT of a server behind the exit. */
  readonly prove?: string | undefined;
  /** At most the route is new. */
  readonly existed?: true;
}

/** The settings of the agent that follow from the plan. */
export function settingsOf({
  parent,
  tls,
  address,
  tproxyPort,
  tunnelPort,
}: Plan): Readonly<Record<string, string>> {
  return {
    PARENT_INTERFACE: parent,
    ...(address && { ADVERTISE_ADDRESS: address }),
    ...(tproxyPort && { ADVERTISE_TPROXY_PORT: String(tproxyPort) }),
    ...(tunnelPort && { ADVERTISE_TUNNEL_PORT: String(tunnelPort) }),
    ...(tls?.cert && { API_TLS_CERT: tls.cert, API_TLS_KEY: tls.key }),
  };
}

/** A host that has been bootstrapped, as far as it tells whoever asks: without credentials nothing is known. */
export interface Standing {
  readonly name: string | undefined;
  readonly address: string | undefined;
  /** Members of its cluster besides itself. */
  readonly others: number | undefined;
  /** The site whose gateway it is. */
  readonly site?: { readonly name: string; readonly networks: readonly string[] } | undefined;
  readonly terms?: Terms;
}

/** What the steps that change this host work with. */
export interface Work {
  readonly context: Context;
  readonly url: string;
  readonly configDir: string;
  readonly dataDir: string;
  /** What the agent is to be started with. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Settings to write into arctic.env. */
  readonly settings: Readonly<Record<string, string>>;
  readonly unit: boolean;
  /** Tells what was done, for the result and for whoever watches. The wizard doesn't show a `detail`. */
  readonly did: (text: string, rank?: 'detail') => void;
}

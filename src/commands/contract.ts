import type { PeerId } from '../vocabulary/brand.ts';

/** A member has reached this host at that IP address. */
export interface Sighting {
  readonly host: string;
  /** False while the member is silent. */
  readonly isCurrent: boolean;
}

/** The terms of an admission. They are written in its transaction, so the new member never has other rights. */
export interface AdmissionTerms {
  /** Present for a limited member. */
  readonly reach?: readonly string[] | undefined;
  readonly client_networks?: readonly string[] | undefined;
  /** The sites and peers whose networks those may overlap. */
  readonly covers?: readonly string[] | undefined;
  /** The peer whose place the new member takes. */
  readonly replaces?: PeerId | undefined;
  /** Present if the new member may become a gateway. */
  readonly site_id?: string | null;
  /** The operator stated no terms, so they do not bind a former member that returns with its identity. */
  readonly areDefault?: boolean;
}

/** A private network in a host's routing tables. */
export interface RoutedNetwork {
  readonly cidr: string;
  readonly gateway: string | null;
}

/** A member has reached this host at that IP address. */
export interface Sighting {
  readonly host: string;
  /** False while the member is silent. */
  readonly isCurrent: boolean;
}

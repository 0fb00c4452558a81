/** The limits of invitations, which the API and the command line share. */

/** A shared invitation may last longer, because it admits nobody without an operator. */
export const MAX_DAYS = { single: 30, shared: 365 } as const;

/** A waiting host asks so often whether it is admitted. */
export const WAIT_POLL_MS = 5_000;

/** In the details of the refusal by which a host learns that its invitation is shared. */
export const SHARED_POINTER = '/host';

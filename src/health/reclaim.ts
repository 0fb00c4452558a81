/**
 * Decides when a gateway that still holds the shared address claims it again, after its partner has claimed it. A partner whose switch
 * port is dead hears no VRRP, and takes the address although no host can use it. Pure: the caller passes the time.
 */

/** A claim that the partner overrules within this time is disputed, ms. In a LAN that has split in two, both gateways reach hosts. */
const DISPUTE_MS = 10_000;
/** The wait after n disputed claims in a row is 4 s × 4^(n - 1). The partner's claim outlasts the second wait, so one gateway prevails. */
const FIRST_WAIT_MS = 4_000;
const MAX_WAIT_MS = 300_000;

export function createReclaimTimer() {
  let claimedAt = Number.NEGATIVE_INFINITY;
  let disputes = 0;
  let dueAt: number | undefined;
  return {
    claimed(at: number): void {
      claimedAt = at;
      dueAt = undefined;
    },
    /** Call it whenever the partner's claim is the last one. */
    isDue(at: number): boolean {
      if (dueAt === undefined) {
        disputes = at - claimedAt < DISPUTE_MS ? disputes + 1 : 0;
        dueAt = at + (disputes && Math.min(MAX_WAIT_MS, FIRST_WAIT_MS * 4 ** (disputes - 1)));
      }
      return at >= dueAt;
    },
  };
}

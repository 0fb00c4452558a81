/** The call of a line test: both ends send filler through the tunnel, whose own counts give the loss before and after the repair. */
import { type CallLosses, callLossOf } from '../../events/call-loss.ts';
import type { Host } from './host.ts';

/** About 120 kbit/s. */
const EVERY_MS = 5;
const CALL_MS = 3_500;
/** The tunnel learns the line's loss meanwhile. */
const WARM_UP_MS = 1_200;

/** Ends by itself, or with the function that it returns. */
export function sendCall({ clock, tunnel }: Host, peerId: string): () => void {
  const until = clock.monotonic() + CALL_MS;
  let cancel = (): void => {};
  (function send() {
    if (tunnel.sendFiller(peerId) && clock.monotonic() < until) cancel = clock.after(EVERY_MS, send);
  })();
  return () => cancel();
}

/** At the entry. `wait` rejects when the test is aborted. */
export async function measureCall(
  host: Host,
  peerId: string,
  wait: (ms: number) => Promise<void>,
): Promise<CallLosses> {
  const counts = () => host.tunnel.stats().peers.find((one) => one.peerId === peerId)?.loads;
  if (counts() === undefined) return { download: null, upload: null };
  const stop = sendCall(host, peerId);
  try {
    await wait(WARM_UP_MS);
    const before = counts();
    await wait(CALL_MS - WARM_UP_MS);
    const after = counts();
    const lossOf = (way: 'in' | 'out') =>
      before && after
        ? callLossOf({
            sent: after[way].sent - before[way].sent,
            lost: after[way].lost - before[way].lost,
            repaired: after[way].repaired - before[way].repaired,
          })
        : null;
    return { download: lossOf('in'), upload: lossOf('out') };
  } finally {
    stop();
  }
}

import { recurring } from '../scheduling/recurring.ts';
import { systemClock } from '../vocabulary/clock.ts';
import type { PlainSysctl } from './contract.ts';

/**
 * How often what was read is read again, ms. Forwarding and reverse path filtering are announced by netconf notices; of the
 * rest (tcp_fwmark_accept, accept_ra) the kernel tells nobody. A read takes some 15 us.
 */
const POLL_MS = 1_000;
/** Hundreds of interfaces have thousands of parameters. Those are read in rotation, so many at each poll. */
const KEYS_A_POLL = 250;

/** A netconf notice follows each change of the first three, and a tunnel without IPv6 loses its route. The last two are no settings. */
const UNPOLLED =
  /\.(forwarding|ip_forward|rp_filter|arctun\w+\.disable_ipv6|boot_id|tcp_available_congestion_control)$/;

export interface WatchedSysctl {
  readonly sysctl: PlainSysctl;
  /** Reads all known parameters, and calls back if another program changed one. A call during a check makes that one read again. */
  check(onChange: () => void): Promise<void>;
  /** Checks every second, until the function it answers is called. */
  poll(onChange: () => void): () => void;
}

/** Keeps in mind what parameters were when they were last read or written here. */
export function watchSysctl(plain: PlainSysctl, holdOpen: () => () => void): WatchedSysctl {
  const known = new Map<string, string>();

  function note(key: string, value: string | undefined): void {
    if (value === undefined) known.delete(key);
    else known.set(key, value);
  }

  async function reread(keys: readonly string[]): Promise<boolean> {
    let changed = false;
    for (const key of keys) {
      const before = known.get(key);
      const now = await plain.read(key).catch(() => undefined);
      // One that went with its device is no news: the device is.
      if (now !== undefined && now !== before && known.get(key) === before) changed = true;
      if (known.get(key) === before) note(key, now);
    }
    return changed;
  }

  let checksDue = 0;
  async function check(onChange: () => void): Promise<void> {
    checksDue = Math.min(checksDue + 1, 2);
    if (checksDue > 1) return;
    for (; checksDue > 0; checksDue -= 1) if (await reread([...known.keys()])) onChange();
  }

  return {
    check,
    sysctl: {
      isWritable: plain.isWritable,
      read: async (key) => {
        const value = await plain.read(key);
        note(key, value);
        return value;
      },
      write: async (key, value) => {
        await plain.write(key, value);
        note(key, await plain.read(key));
      },
    },
    poll(onChange) {
      let unread: string[] = [];
      const polls = recurring(systemClock, POLL_MS, () => {
        if (unread.length === 0) unread = [...known.keys()].filter((key) => !UNPOLLED.test(key));
        void reread(unread.splice(0, KEYS_A_POLL)).then((changed) => {
          if (changed) onChange();
        });
      });
      const release = holdOpen();
      polls.start();
      return () => {
        polls.stop();
        release();
      };
    },
  };
}

/** systemd's descriptor store (FileDescriptorStoreMax=). It holds descriptors through a restart, and closes them at a stop. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type NativeAddon, systemCall } from '../native/addon.ts';
import { readHostInt32 } from '../native/byte-order.ts';
import { openNotify } from './systemd-notify.ts';

export interface DescriptorStore {
  /** Hands out the descriptor that the previous agent stored under this name. The caller closes it. */
  claim(name: string): number | undefined;
  closeUnclaimed(): void;
  /** Whether the manager would keep a descriptor now. Throws if it cannot be asked. */
  isAvailable(): Promise<boolean>;
  /** Stores a copy, and waits until the manager has it. Throws if it cannot be sent. */
  put(name: string, fd: number): Promise<void>;
}

/** SD_LISTEN_FDS_START. Node makes every inherited descriptor close-on-exec. */
const FIRST_PASSED = 3;
const MSG_DONTWAIT = 0x40;
const EAGAIN = 11;
/** For each answer of the manager. A stop waits for three, and has 20 s in all. */
const ANSWER_LIMIT_MS = 4_000;
const POLL_MS = 2;
const PROBE = 'probe';

async function until(isDone: () => boolean): Promise<void> {
  const deadline = performance.now() + ANSWER_LIMIT_MS;
  while (!isDone()) {
    if (performance.now() > deadline)
      throw new Error(`the service manager did not respond within ${ANSWER_LIMIT_MS / 1_000} s`);
    await sleep(POLL_MS);
  }
}

/**
 * Takes the passed descriptors out of the store at once, so that they close if this process fails. Undefined without a service
 * manager. Throws if the manager does not answer.
 */
export async function openDescriptorStore(
  addon: NativeAddon,
  env: Readonly<Record<string, string | undefined>>,
  pid: number,
): Promise<DescriptorStore | undefined> {
  const notify = openNotify(addon, env);
  if (notify === undefined) return undefined;

  const send = (state: string, passed?: number): Promise<void> =>
    until(() => {
      const sent = notify(state, passed);
      return sent !== -EAGAIN && systemCall('sendmsg', sent, 'NOTIFY_SOCKET') >= 0;
    });
  const store = (name: string, fd: number) => send(`FDSTORE=1\nFDNAME=${name}\nFDPOLL=0`, fd);
  const remove = (name: string) => send(`FDSTOREREMOVE=1\nFDNAME=${name}`);

  /** Gives away one end of a new stream. `watch` can then ask whether the receiver has closed it. */
  async function lend<T>(
    give: (fd: number) => Promise<void>,
    watch: (isClosed: () => boolean) => Promise<T>,
  ): Promise<T> {
    const ends = Buffer.alloc(8);
    systemCall('socketpair', addon.socketPair(ends));
    const [kept, lent] = [readHostInt32(ends, 0), readHostInt32(ends, 4)];
    try {
      await give(lent).finally(() => addon.close(lent));
      return await watch(() => addon.recv(kept, ends, MSG_DONTWAIT) === 0);
    } finally {
      addon.close(kept);
    }
  }

  /** The manager closes this descriptor when it has handled all earlier messages (sd_notify_barrier(3)). */
  const barrier = () => lend((fd) => send('BARRIER=1', fd), until);

  const names = env['LISTEN_FDNAMES']?.split(':') ?? [];
  const count = Number(env['LISTEN_PID']) === pid ? Number(env['LISTEN_FDS']) || 0 : 0;
  const passed = new Map(
    Array.from({ length: count }, (_, at) => [FIRST_PASSED + at, names[at] ?? 'stored']),
  );
  for (const name of new Set(passed.values())) await remove(name);
  // From here on, closing a descriptor frees the ports that it holds.
  if (count > 0) await barrier();

  return {
    claim(name) {
      const [fd] = [...passed].find(([, given]) => given === name) ?? [];
      if (fd !== undefined) passed.delete(fd);
      return fd;
    },

    closeUnclaimed() {
      for (const fd of passed.keys()) addon.close(fd);
      passed.clear();
    },

    // $FDSTORE needs systemd 254, and describes the unit at the start. An upgrade may have replaced the unit since.
    isAvailable: () =>
      lend(
        (fd) => store(PROBE, fd),
        async (isClosed) => {
          await barrier();
          const isKept = !isClosed();
          await remove(PROBE);
          return isKept;
        },
      ),

    async put(name, fd) {
      await store(name, fd);
      await barrier();
    },
  };
}

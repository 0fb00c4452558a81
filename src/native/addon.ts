/**
 * The typed loader of the native add-on (`build/Release/arctic_native.node`). Calls are bare system calls: they
 * answer n >= 0 or -errno and never throw for a refusal of the kernel; `systemCall` turns that into an Error.
 */
import { createRequire } from 'node:module';
import { getSystemErrorName } from 'node:util';
import { installedPath } from '../installation.ts';

export const READABLE = 1;

/**
 * `status` 0: `events` are ready. `status` < 0: an error the descriptor reported (-ENOBUFS for a netlink overrun);
 * the watch goes on when `events` is not 0, otherwise it has ended and should be stopped.
 */
export type PollCallback = (status: number, events: number) => void;

export interface NativeAddon {
  /** SOCK_CLOEXEC is always added to `type`. */
  socket(domain: number, type: number, protocol: number): number;
  /** Fills `ends`, 8 bytes, with the two descriptors of a connected Unix stream. */
  socketPair(ends: Uint8Array): number;
  bind(fd: number, sockaddr: Uint8Array): number;
  connect(fd: number, sockaddr: Uint8Array): number;
  listen(fd: number, backlog: number): number;
  /** Fills `sockaddr` and answers its length. */
  getsockname(fd: number, sockaddr: Uint8Array): number;
  setsockopt(fd: number, level: number, option: number, value: Uint8Array): number;
  /** Fills `value` and answers its length. */
  getsockopt(fd: number, level: number, option: number, value: Uint8Array): number;
  /** SO_ATTACH_FILTER; `program` is an array of struct sock_filter (8 bytes each, host byte order). */
  attachFilter(fd: number, program: Uint8Array): number;
  send(fd: number, bytes: Uint8Array, flags: number): number;
  /** The same on the thread pool. `bytes` must not change and `fd` not be closed until it settles. */
  sendAsync(fd: number, bytes: Uint8Array, flags: number): Promise<number>;
  /** `send` over a Unix socket, with a copy of the descriptor `passed`. */
  sendDescriptor(fd: number, bytes: Uint8Array, flags: number, passed: number): number;
  /** With MSG_TRUNC the answer is the datagram's true length. `sockaddr`, when given, receives the sender. */
  recv(fd: number, bytes: Uint8Array, flags: number, sockaddr?: Uint8Array): number;
  close(fd: number): number;
  /** IFF_TUN | IFF_NO_PI | `flags`, non-blocking. */
  openTun(name: string, flags: number): number;
  /** Raises RLIMIT_NOFILE's soft limit to `wanted`, at most the hard one; answers the limit in force. */
  raiseFileLimit(wanted: number): number;
  /** Returns the free pages of the C heap to the system. */
  trimMemory(): void;
  interfaceIndex(name: string): number;
  /** A socket that lives in another network namespace (`/run/netns/x`); the calling thread is back on return. */
  socketInNamespace(netnsPath: string, domain: number, type: number, protocol: number): number;
  /** open(2) seen from another network namespace: how /proc/sys/net shows that namespace's keys. */
  openInNamespace(netnsPath: string, path: string, flags: number): number;
  /** Watches `fd`; answers a slot or -errno. Survives overruns; ends by `pollStop` or with the thread. */
  pollStart(fd: number, events: number, callback: PollCallback): number;
  /** Stops a watch; the descriptor stays open and may be closed after this. */
  pollStop(slot: number): number;
  /** Whether the watch keeps the process alive (1) or not (0). */
  pollRef(slot: number, keep: number): number;
  /**
   * Starts the tunnel's threads over a bound UDP socket, of which they keep a descriptor of their own; a slot or -errno.
   * `aegis` 1 lets them agree on AEGIS-128L with peers that have it. Without `atlas` they share their lines with nobody.
   */
  tunnelOpen(fd: number, aegis: 0 | 1, threads: number, atlas?: LineAtlas): number;
  /** Ends the threads and wipes every key. */
  tunnelClose(slot: number): number;
  /** Makes an encoded snapshot (native/tunnel/table.h) what the threads work by; 0 or -errno, then nothing has changed. */
  tunnelApply(slot: number, snapshot: Uint8Array): number;
  /** Defines (native/tunnel/policy.h) or forgets a policy that later snapshots may name. */
  tunnelPolicy(slot: number, id: number, policy?: Uint8Array): number;
  /** Names a peer in the atlas, before the first snapshot that has it. */
  tunnelName(slot: number, peer: number, peerId: string): number;
  /** Names the client of a flow (native/tunnel/askers.h). `addresses` are the client's and the server's. */
  tunnelOpener(
    slot: number,
    peer: number,
    addresses: Uint8Array,
    protocol: number,
    from: number,
    to: number,
  ): number;
  /** Sends a peer a datagram without records, which it answers (native/tunnel/table.h, Signal). */
  tunnelProbe(slot: number, peer: number, path: number, size: number, ticket: number, target: number): number;
  tunnelKnock(slot: number, peer: number, sockaddr: Buffer): number;
  /** Gives a path a TCP link in place of UDP. The threads own `fd` if this succeeds; -1 closes the link. */
  tunnelAttach(slot: number, peer: number, path: number, fd: number, isDialer: 0 | 1): number;
  /** The counters that have changed since the last call, as `Reading` of src/engines/iptun/totals.ts in JSON. */
  tunnelRead(slot: number): string;
  /** Silences the bell, and answers its descriptor. With `arms` 1, the threads make it readable after their next work. */
  tunnelBell(slot: number, arms: 0 | 1): number;
  /** The payload since the last call, as `UsageRow[]` of src/engines/contract.ts, with numbers for services and peers. */
  tunnelTakeUsage(slot: number): string;
  /** Turns a TUN descriptor's checksum and segmentation offloads on; 1 with those of UDP, 0 without, or -errno. */
  tunnelPrepareTun(fd: number): number;
  /** Whether this processor has AES instructions. */
  tunnelHasAes(): number;
  /** 1 when this processor has the instructions of AEGIS-128L and works the example of its specification. */
  tunnelHasAegis(): number;
}

declare const atlas: unique symbol;
/** The models of the lines to all peers (native/line/ledger.h). Only the add-ons can read it. */
export interface LineAtlas {
  readonly [atlas]: true;
}

const findBinary = (file: string): string => installedPath(`src/native/build/Release/${file}`);

/** Loads a binary of our build. `loadFault` of src/installation.ts explains the errors. */
export const loadBinary = (file: string, path = findBinary(file)): unknown =>
  createRequire(import.meta.url)(path);

/** Loads the add-on; throws as `loadBinary`. */
export const loadAddon = (): NativeAddon => loadBinary('arctic_native.node') as NativeAddon;

/** A refused system call. `code` is the errno name, `errno` is positive. */
export class SystemCallError extends Error {
  readonly code: string;
  readonly errno: number;
  readonly syscall: string;

  constructor(syscall: string, errno: number, subject?: string) {
    const code = errnoName(errno);
    super(`${syscall}${subject === undefined ? '' : ` ${subject}`}: ${code}`);
    this.name = 'SystemCallError';
    this.code = code;
    this.errno = errno;
    this.syscall = syscall;
  }
}

/** Errno values that libuv has no name for, or another than the kernel (asm-generic/errno.h, include/linux/errno.h). */
const KERNEL_NAMES: Readonly<Record<number, string>> = {
  62: 'ETIME',
  85: 'ERESTART',
  95: 'EOPNOTSUPP',
  524: 'ENOTSUPP',
};

/** `17` -> `EEXIST`. */
export function errnoName(errno: number): string {
  const known = KERNEL_NAMES[errno];
  if (known !== undefined) return known;
  // libuv's own codes start at 3000.
  const name = errno > 0 && errno < 3000 ? getSystemErrorName(-errno) : '';
  return name.startsWith('E') ? name : `errno ${errno}`;
}

/** Passes n >= 0 through and throws SystemCallError for -errno. */
export function systemCall(name: string, result: number, subject?: string): number {
  if (result < 0) throw new SystemCallError(name, -result, subject);
  return result;
}

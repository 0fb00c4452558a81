/** A TCP connection in memory. Its bytes wait while the path is cut, and are sent again with TCP's backoff. */
import { Duplex } from 'node:stream';
import type { VirtualTime } from '../virtual-clock.ts';

export interface Path {
  readonly time: VirtualTime;
  readonly delayMs: number;
  passes(): boolean;
}

/** The process that has one end. */
export interface Owner {
  readonly sockets: Set<MemorySocket>;
  /** Runs it now, or once a frozen process continues. */
  whenAwake(run: () => void): void;
}

const FIRST_RETRY_MS = 200;
const MAX_RETRY_MS = 120_000;
/** Node sends ten probes, a second apart. */
const PROBES_MS = 10_000;

export const systemError = (code: string) => Object.assign(new Error(code), { code });

export class MemorySocket extends Duplex {
  far!: MemorySocket;
  remoteAddress = '';
  localAddress = '';
  remotePort = 0;
  localPort = 0;
  /** See tls.ts. */
  readonly encrypted = true;
  bytesRead = 0;
  bytesWritten = 0;
  readonly #path: Path;
  readonly #owner: Owner;
  /** Null is the end of the stream. */
  #unsent: (Buffer | null)[] = [];
  #isEnded = false;
  #idleMs = 0;
  #keepAliveMs = 0;
  #cancelIdle = () => {};
  #cancelProbes: (() => void) | undefined;

  constructor(path: Path, owner: Owner, allowHalfOpen: boolean) {
    super({ allowHalfOpen });
    [this.#path, this.#owner] = [path, owner];
    owner.sockets.add(this);
  }

  #send(data: Buffer | null): void {
    if (this.#isEnded) return;
    this.#isEnded = data === null;
    if (this.#unsent.push(data) === 1) this.#try(this.#path.delayMs, FIRST_RETRY_MS);
  }

  #try(afterMs: number, retryMs: number): void {
    this.#path.time.after(afterMs, () => {
      if (!this.#path.passes()) {
        if (retryMs < MAX_RETRY_MS || !this.destroyed)
          this.#try(retryMs, Math.min(2 * retryMs, MAX_RETRY_MS));
        return;
      }
      const sent = this.#unsent.splice(0);
      if (!this.far.destroyed) this.far.#owner.whenAwake(() => this.far.#receive(sent));
      else if (sent[0] !== null) this.#fail('ECONNRESET');
    });
  }

  #receive(chunks: readonly (Buffer | null)[]): void {
    this.setTimeout(this.#idleMs);
    for (const chunk of chunks) {
      this.bytesRead += chunk?.length ?? 0;
      if (!this.destroyed) this.push(chunk);
    }
  }

  #fail(code: string): void {
    this.#owner.whenAwake(() => this.destroy(systemError(code)));
  }

  /** Call it when a line has changed. The keepalive ends a connection whose path stays cut, or whose other end is gone. */
  review(): void {
    const isLost = () => !this.#path.passes() || this.far.destroyed;
    if (!isLost()) {
      this.#cancelProbes?.();
      this.#cancelProbes = undefined;
    } else if (this.#keepAliveMs > 0)
      this.#cancelProbes ??= this.#path.time.after(this.#keepAliveMs + PROBES_MS, () =>
        this.#fail('ETIMEDOUT'),
      );
  }

  /** The host is gone, and says nothing to the other end. */
  vanish(): void {
    this.#isEnded = true;
    this.destroy();
    this.far.review();
  }

  override _read(): void {}
  override _write(chunk: Buffer, _: unknown, done: () => void): void {
    this.bytesWritten += chunk.length;
    this.setTimeout(this.#idleMs);
    this.#send(chunk);
    done();
  }
  override _final(done: () => void): void {
    this.#send(null);
    done();
  }
  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#send(null);
    this.#cancelIdle();
    this.#cancelProbes?.();
    this.#owner.sockets.delete(this);
    done(error);
  }

  setTimeout(ms: number): this {
    this.#idleMs = ms;
    this.#cancelIdle();
    if (ms > 0 && !this.destroyed)
      this.#cancelIdle = this.#path.time.after(ms, () => this.#owner.whenAwake(() => this.emit('timeout')));
    return this;
  }
  setKeepAlive(isOn: boolean, ms = 0): this {
    this.#keepAliveMs = isOn ? ms : 0;
    return this;
  }
  destroySoon(): void {
    this.end(() => this.destroy());
  }
  setNoDelay = () => this;
  ref = () => this;
  unref = () => this;
}

interface End {
  readonly owner: Owner;
  /** As the end itself knows it, and as the other end sees it. */
  readonly address: string;
  readonly seen?: string;
  readonly port: number;
}

/** Gives the client's socket and the server's. */
export function connect(path: Path, client: End, server: End): [MemorySocket, MemorySocket] {
  const [near, far] = [
    new MemorySocket(path, client.owner, false),
    new MemorySocket(path, server.owner, true),
  ];
  const describe = (own: End, other: End) => ({
    localAddress: own.address,
    localPort: own.port,
    remoteAddress: other.seen ?? other.address,
    remotePort: other.port,
  });
  Object.assign(near, { far, ...describe(client, server) });
  Object.assign(far, { far: near, ...describe(server, client) });
  return [near, far];
}

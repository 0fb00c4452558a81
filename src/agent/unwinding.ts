import type { Logger } from 'pino';

/** Undoes what was started, newest first; one failure does not keep the rest from being undone. */
export class Unwinding {
  readonly #steps: { readonly what: string; readonly undo: () => void | Promise<void> }[] = [];
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  add(what: string, undo: () => void | Promise<void>): void {
    this.#steps.push({ what, undo });
  }

  /** Starts a part and registers its stop. */
  async start<T>(what: string, part: { start(): T; stop(): void | Promise<void> }): Promise<Awaited<T>> {
    const started = await part.start();
    this.add(what, () => part.stop());
    return started;
  }

  async run(): Promise<void> {
    for (let step = this.#steps.pop(); step !== undefined; step = this.#steps.pop()) {
      try {
        await step.undo();
      } catch (error) {
        this.#logger.error({ err: error, part: step.what }, 'could not shut down cleanly');
      }
    }
  }
}

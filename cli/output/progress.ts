/** Progress of long commands, on the status line of a terminal. */
import type { Clock } from '../../src/vocabulary/clock.ts';
import type { Terminal } from './terminal.ts';

/** Shorter work shows nothing. */
const QUIET_MS = 1_000;
const REDRAW_MS = 250;

export type Report = (text: string) => void;

export interface Progress {
  /** Replaces the text. Work that blocks the timers must call it to be seen. */
  readonly report: Report;
  end(): void;
}

interface Surroundings {
  readonly terminal: Terminal;
  readonly clock: Clock;
}

export function startProgress({ terminal, clock }: Surroundings, first: string): Progress {
  const began = clock.monotonic();
  let text = first;
  let drawnAt: number | undefined;
  const draw = () => {
    drawnAt = clock.monotonic();
    terminal.status(`${text} ... ${Math.round((drawnAt - began) / 1_000)} s`);
    cancel();
    cancel = clock.after(QUIET_MS, draw);
  };
  let cancel = clock.after(QUIET_MS, draw);
  return {
    report(next) {
      text = next;
      if (clock.monotonic() >= (drawnAt === undefined ? began + QUIET_MS : drawnAt + REDRAW_MS)) draw();
    },
    end() {
      cancel();
      if (drawnAt !== undefined) terminal.status('');
    },
  };
}

export async function withProgress<Result>(
  around: Surroundings,
  first: string,
  work: (report: Report) => Result | Promise<Result>,
): Promise<Result> {
  const { report, end } = startProgress(around, first);
  try {
    return await work(report);
  } finally {
    end();
  }
}

export const mebibytes = (bytes: number): string => `${Math.round(bytes / 1_048_576)} MiB`;
export const percent = (done: number, all: number): string =>
  `${Math.min(100, Math.floor((100 * done) / all))} %`;

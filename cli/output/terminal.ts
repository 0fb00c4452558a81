import { fdatasyncSync, fstatSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { decodeText, SMALL_FILE_BYTES, tooLarge } from '../files/bounded-read.ts';

/** The way to the person: stdout for data, stderr for everything else, and a question when there is a terminal. */
export interface Terminal {
  readonly stdoutIsTerminal: boolean;
  readonly stderrIsTerminal: boolean;
  /** Both ends of a conversation are there: a question can be asked. */
  readonly canAsk: boolean;
  /** Columns to fit tables into; undefined when stdout is a pipe, where nothing may be cut. */
  readonly columns: number | undefined;
  /** Lines of the screen; absent when stdout is a pipe. */
  readonly rows?: number | undefined;
  /** Data, to stdout. */
  data(text: string): void;
  /** Waits until all data has left this process, and is on disk where stdout is a file. */
  flush(): Promise<void>;
  /** Notes, warnings, progress and errors, to stderr, with a line end. */
  note(text: string): void;
  /** One line that is replaced by the next; nothing without a terminal. */
  status(text: string): void;
  /** Asks on stderr; the answer without its line end, or undefined when the input ended. `hidden`: it is not echoed. */
  ask(question: string, options?: { readonly hidden?: boolean }): Promise<string | undefined>;
  /** All of stdin as text. Throws when there is more. */
  readAll(mostBytes?: number): Promise<string>;
}

type Environment = Readonly<Record<string, string | undefined>>;

/** `COLUMNS` wins, as in other tools; else the terminal's own width. */
function columnsOf(env: Environment): number | undefined {
  const forced = Number(env['COLUMNS']);
  if (Number.isInteger(forced) && forced >= 20) return forced;
  return process.stdout.isTTY ? process.stdout.columns || 80 : undefined;
}

export function processTerminal(env: Environment): Terminal {
  let statusShown = false;
  let dataGoesTo: 'terminal' | 'pipe' | 'file' | undefined;
  let endsInLine = false;
  const clearStatus = () => {
    if (statusShown) process.stderr.write('\r\u001b[K');
    statusShown = false;
  };
  return {
    stdoutIsTerminal: process.stdout.isTTY === true,
    stderrIsTerminal: process.stderr.isTTY === true,
    canAsk: process.stdin.isTTY === true && process.stderr.isTTY === true,
    columns: columnsOf(env),
    get rows() {
      return process.stdout.rows || undefined;
    },
    data(text) {
      dataGoesTo ??= process.stdout.isTTY
        ? 'terminal'
        : fstatSync(process.stdout.fd).isFIFO()
          ? 'pipe'
          : 'file';
      if (dataGoesTo !== 'file') clearStatus();
      if (dataGoesTo === 'terminal' && text !== '') endsInLine = !text.endsWith('\n');
      process.stdout.write(text);
    },
    async flush() {
      await new Promise<void>((resolve, reject) =>
        process.stdout.write('', (error) => (error ? reject(error) : resolve())),
      );
      if (fstatSync(process.stdout.fd).isFile()) fdatasyncSync(process.stdout.fd);
    },
    note(text) {
      clearStatus();
      process.stderr.write(`${text}\n`);
    },
    status(text) {
      // The line would overwrite data: our own, or that of a pager or filter.
      if (!process.stderr.isTTY || endsInLine || dataGoesTo === 'pipe') return;
      clearStatus();
      if (text === '') return;
      process.stderr.write(text.slice(0, (process.stderr.columns || 80) - 1));
      statusShown = true;
    },
    ask(question, { hidden = false } = {}) {
      clearStatus();
      // As a terminal, readline turns the echo off; without an output it writes none of its own.
      const lines = createInterface({
        input: process.stdin,
        ...(hidden ? { terminal: true } : { output: process.stderr }),
      });
      if (hidden) process.stderr.write(question);
      return new Promise((resolve) => {
        let answered = false;
        lines.once('close', () => {
          // Ctrl-C or the end of the input leaves the cursor behind the question.
          if (!answered || hidden) process.stderr.write('\n');
          resolve(undefined);
        });
        lines.question(question, (answer) => {
          answered = true;
          resolve(answer);
          lines.close();
        });
      });
    },
    async readAll(mostBytes = SMALL_FILE_BYTES) {
      const chunks: Buffer[] = [];
      let length = 0;
      for await (const chunk of process.stdin) {
        length += chunk.length;
        if (length > mostBytes) throw tooLarge(mostBytes);
        chunks.push(chunk);
      }
      return decodeText(Buffer.concat(chunks));
    },
  };
}

/** Text from elsewhere, safe for a terminal: control characters (escape sequences among them) become `?`. */
export const printable = (text: string): string =>
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what is looked for
  text.replace(/[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g, '?');

/** Escapes the controls that JSON leaves as they are: C1, and those that turn a line around. A JSON text keeps its value. */
export const escaped = (text: string): string =>
  text.replace(
    /[\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g,
    (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

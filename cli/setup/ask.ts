import { createInterface, type Key } from 'node:readline';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Context } from '../context.ts';
import { Failure, usageFailure } from '../failure.ts';
import { fold, type Output } from '../output/output.ts';
import type { SetupFlag } from '../table/setup-flags.ts';

interface Question<T> {
  readonly message: string;
  /** Gives the answer in a script. Required, so that no question is added without a flag. */
  readonly flag: SetupFlag;
  /** Explains the words of the question; printed above it. */
  readonly help?: string;
  readonly fallback?: T | undefined;
}

/** Returns the fault of an answer. */
type Check = (text: string) => string | undefined | Promise<string | undefined>;

export interface Asker {
  text(question: Question<string> & { readonly check: Check }): Promise<string>;
  choose(
    question: Question<string> & {
      readonly choices: readonly { readonly name: string; readonly value: string }[];
    },
  ): Promise<string>;
  confirm(question: Question<boolean>): Promise<boolean>;
  /** Text that may have line breaks. Enter ends it; a `document` ends with an empty line. */
  paste(question: Question<string> & { readonly check: Check; readonly document?: true }): Promise<string>;
}

async function defaultOf<T>({ message, flag }: Question<T>, answer: T | undefined): Promise<T> {
  if (answer === undefined) throw usageFailure(`the question '${message}' has no default; give --${flag}.`);
  return answer;
}

/** Answers each question as Enter does. */
export const DEFAULT_ANSWERS: Asker = {
  async text(question) {
    const text = question.fallback ?? '';
    return defaultOf(question, (await question.check(text)) === undefined ? text : undefined);
  },
  choose: (question) => defaultOf(question, question.fallback ?? question.choices[0]?.value),
  confirm: (question) => defaultOf(question, question.fallback),
  paste: (question) => defaultOf<string>(question, undefined),
};

/** The person pressed Esc. */
class WentBack extends Error {}

/**
 * Runs a series of questions in which Esc returns to the previous one. The series then runs again from its start, and the earlier
 * questions get their answers from memory; so it must be safe to repeat.
 * @param beforeFirst called for Esc at the first question
 */
export async function withWayBack<T>(
  asker: Asker | undefined,
  series: (asker: Asker | undefined) => Promise<T>,
  beforeFirst?: () => void,
): Promise<T> {
  if (asker === undefined) return series(undefined);
  const given: { readonly message: string; readonly answer: unknown }[] = [];
  let undone: (typeof given)[number] | undefined;
  let at = 0;
  const remembering =
    <Q extends Question<unknown>, A>(ask: (question: Q) => Promise<A>) =>
    async (question: Q): Promise<A> => {
      const { message } = question;
      if (given[at]?.message !== message) {
        given.length = at;
        const answer = await ask(
          undone?.message === message ? { ...question, fallback: undone.answer } : question,
        );
        given.push({ message, answer });
      }
      return given[at++]?.answer as A;
    };
  const { text, choose, confirm, paste } = asker;
  for (; ; at = 0) {
    try {
      return await series({
        text: remembering(text),
        choose: remembering(choose),
        confirm: remembering(confirm),
        paste: remembering(paste),
      });
    } catch (error) {
      if (!(error instanceof WentBack)) throw error;
      undone = given.pop();
      if (undone === undefined) beforeFirst?.();
    }
  }
}

/** Returns the function that stops listening. */
function onEscape(listener: () => void): () => void {
  const onKey = (_text: unknown, key: Key | undefined): void => {
    if (key?.name === 'escape') listener();
  };
  process.stdin.on('keypress', onKey);
  return () => process.stdin.off('keypress', onKey);
}

const INTERRUPTED =
  "interrupted; nothing more was changed. To resume from this step, run 'arctic setup' again.";
const interrupted = (): Failure => new Failure(EXIT.general, INTERRUPTED);

/** Ctrl-C between two steps: what was done is done, and the next run does the rest. */
export async function interruptibly<T>(context: Context, steps: () => Promise<T>): Promise<T> {
  const onInterrupt = () => {
    context.terminal.note(`\nError: ${interrupted().message}`);
    process.exit(EXIT.general);
  };
  process.on('SIGINT', onInterrupt);
  try {
    return await steps();
  } finally {
    process.off('SIGINT', onInterrupt);
  }
}

/** The longest summary fits. */
const PAGE_ROWS = 15;

const plain = (text: string): string => text;

/** The prompts without colours and with plain characters. */
const PLAIN_THEME = {
  prefix: { idle: '?', done: '*' },
  icon: { cursor: '>' },
  spinner: { interval: 200, frames: ['-'] },
  style: {
    answer: plain,
    message: plain,
    error: (text: string) => `! ${text}`,
    defaultAnswer: (text: string) => `(${text})`,
    help: plain,
    highlight: plain,
    key: (text: string) => `<${text}>`,
    disabled: plain,
    description: plain,
    keysHelpTip: () => '(arrow keys, then Enter)',
  },
};

/** Questions on the terminal, by inquirer, on stderr like every other conversation. */
export async function createAsker({ style, width }: Pick<Output, 'style' | 'width'>): Promise<Asker> {
  const { createPromptModule } = await import('inquirer');
  const theme = style.bold('x') === 'x' ? { theme: PLAIN_THEME } : {};

  const explain = (help: string | undefined): void => {
    if (help !== undefined) process.stderr.write(`\n${style.dim(fold(help, width, '  '))}\n`);
  };

  async function ask<T>({ message, help, fallback }: Question<T>, kind: Record<string, unknown>): Promise<T> {
    explain(help);
    const question = { ...kind, message, ...(fallback === undefined ? {} : { default: fallback }) };
    const back = new AbortController();
    const prompt = createPromptModule({ input: process.stdin, output: process.stderr, signal: back.signal });
    const stopListening = onEscape(() => back.abort());
    // Ctrl-D closes the input, and a question without one is never answered: nothing is left to wait for.
    let closed = (): void => {};
    const unanswerable = new Promise<never>((_, reject) => {
      closed = () => {
        process.stderr.write('\n');
        reject(interrupted());
      };
    });
    process.once('beforeExit', closed);
    try {
      const answers = await Promise.race([
        prompt([{ ...question, ...theme, name: 'answer' } as never]),
        unanswerable,
      ]);
      return (answers as { answer: T }).answer;
    } catch (error) {
      if (back.signal.aborted) throw new WentBack();
      if (error instanceof Error && /^(ExitPromptError|AbortPromptError|CancelPromptError)$/.test(error.name))
        throw interrupted();
      throw error;
    } finally {
      stopListening();
      process.off('beforeExit', closed);
    }
  }

  return {
    text: (question) =>
      ask(question, {
        type: 'input',
        validate: async (value: string) => (await question.check(value.trim())) ?? true,
      }).then((text) => text.trim()),
    choose: (question) =>
      ask(question, { type: 'select', choices: [...question.choices], pageSize: PAGE_ROWS }),
    confirm: (question) => ask(question, { type: 'confirm' }),
    async paste({ message, help, check, document }) {
      explain(help);
      for (;;) {
        process.stderr.write(`? ${message}\n`);
        const text = await readPasted(document ? endsDocument : (all) => all.trim() !== '');
        const fault = await check(text);
        if (fault === undefined) return text;
        process.stderr.write(`${style.red(fold(`! ${fault}`, width))}\n`);
      }
    },
  };
}

/** The lines of one paste arrive within this time of each other. */
const PASTE_GAP_MS = 150;

/** Reads lines until they are complete and no more follow, so that the rest of a paste answers no other question. */
function readPasted(isComplete: (text: string) => boolean): Promise<string> {
  // A prompt would stand in the middle of what is pasted, wherever a line is folded.
  const lines = createInterface({ input: process.stdin, output: process.stderr, terminal: true, prompt: '' });
  return new Promise((resolve, reject) => {
    let text = '';
    let timer: NodeJS.Timeout | undefined;
    lines.on('line', (line) => {
      text += `${line}\n`;
      clearTimeout(timer);
      timer = setTimeout(() => {
        if (lines.line !== '' || !isComplete(text)) return;
        resolve(text.trim());
        lines.close();
      }, PASTE_GAP_MS);
    });
    lines.on('SIGINT', () => lines.close());
    const stopListening = onEscape(() => {
      reject(new WentBack());
      lines.close();
    });
    lines.once('close', () => {
      clearTimeout(timer);
      stopListening();
      reject(interrupted());
    });
  });
}

/** Some terminals double the line ends of what is pasted: within a document one empty line is no end. */
function endsDocument(text: string): boolean {
  const isOpen = text.trimStart().startsWith('{') && !isDocument(text);
  return (isOpen ? /\S\s*\n\s*\n\s*\n$/ : /\S\s*\n\s*\n$/).test(text);
}

function isDocument(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

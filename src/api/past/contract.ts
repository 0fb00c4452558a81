/** The messages between an agent and its thread for questions about the past. */
import type { ArcticError } from '../../vocabulary/errors.ts';
import type { Present } from './context.ts';
import type { QuestionName } from './questions.ts';

/** As much as a member accepts of a forwarded answer. */
export const MAX_ANSWER_BYTES = 16 * 1_048_576;

export interface ToThread {
  readonly name: QuestionName;
  readonly question: unknown;
  readonly present: Present;
  /** The number of changes in the log. No past state has more items. */
  readonly changes: number;
}

export type FromThread =
  | { readonly text: string }
  | { readonly bytes: Uint8Array }
  | { readonly exceeds: 'time' | 'memory' | 'answer' }
  | { readonly refusal: Pick<ArcticError, 'code' | 'message' | 'details'> };

export interface PastThread {
  /** Gives the answer. Questions wait for each other. */
  ask(message: ToThread, signal: AbortSignal): Promise<unknown>;
  stop(): Promise<void>;
}

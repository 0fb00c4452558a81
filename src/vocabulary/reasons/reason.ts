/**
 * Reasons for a fault. Programs branch on the code, and people read the text, so a text can be reworded freely.
 * Each kind of reason has a file in this folder. Only older.ts may look into a text.
 */
export interface Reason<Code extends string> {
  readonly code: Code;
  readonly text: string;
}

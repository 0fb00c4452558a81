import { printable } from './printable.ts';

/** An apostrophe disarms a formula. Spreadsheets in many locales also start a new cell at a semicolon. */
export const inert = (cell: string): string => printable(cell).replaceAll(/(^|;)(?=[\s"]*[=+\-@])/g, "$1'");

/** One line of CSV in which no cell is a formula. */
export const spreadsheetRow = (cells: readonly string[]): string =>
  `${cells.map((cell) => `"${inert(cell).replaceAll('"', '""')}"`).join(',')}\r\n`;

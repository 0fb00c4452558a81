/** Apart from describe.ts, so that the console does not load the catalogue of events for it. */

/** C0, DEL, C1 and the bidirectional controls that can turn a line around. */
export const printable = (text: string): string =>
  text.replaceAll(/[\p{Cc}\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu, '\ufffd');

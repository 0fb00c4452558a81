/** A pattern for `t.match`: these items and no others. A plain array also matches longer ones, so `[]` matches all. */
export const exactly = (items: readonly unknown[]): object => ({ ...items, length: items.length });

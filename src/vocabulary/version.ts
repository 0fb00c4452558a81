/** Compares the three numbers of two versions. A text without them is older than every version. */
export const isOlder = (version: string, than: string): boolean => numbersOf(version) < numbersOf(than);

const numbersOf = (version: string): string => sortable(/\d+\.\d+\.\d+/.exec(version)?.[0] ?? '');

const sortable = (numbers: string): string => numbers.replace(/\d+/g, (part) => part.padStart(10, '0'));

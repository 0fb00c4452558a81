/** Rates, sizes and times in the few characters of a table's cell. */

const RATES = ['bit/s', 'kbit/s', 'Mbit/s', 'Gbit/s'];
const SIZES = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];

function scaled(amount: number, units: readonly string[], decimals: (value: number) => number): string {
  let value = amount;
  let unit = 0;
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1_000;
    unit += 1;
  }
  return `${value.toFixed(unit === 0 ? 0 : decimals(value))} ${units[unit]}`;
}

const few = (value: number): number => (value < 10 ? 1 : 0);

/** `3.4 Mbit/s`, `34 Mbit/s`. */
export const rateText = (bitsPerSecond: number): string => scaled(bitsPerSecond, RATES, few);
export const sizeText = (bytes: number): string => scaled(bytes, SIZES, few);
/** `3.42 GB`, `34.2 GB`: close enough to compare with a bill. */
export const volumeText = (bytes: number): string =>
  scaled(bytes, SIZES, (value) => (value < 9.995 ? 2 : value < 99.95 ? 1 : 0));

/** `0.4 ms`, `52 ms`, `4.1 s`, `88 s`, `12 min`, `5 h`, `3 d`. */
export function millisecondsText(value: unknown): string {
  if (value === null || value === undefined) return '-';
  const ms = Number(value);
  if (ms < 999.5) return `${ms < 9.95 ? ms.toFixed(1) : ms.toFixed(0)} ms`;
  const seconds = ms / 1_000;
  if (seconds < 120) return `${seconds < 9.95 ? seconds.toFixed(1) : seconds.toFixed(0)} s`;
  const minutes = seconds / 60;
  if (minutes < 120) return `${minutes.toFixed(0)} min`;
  return minutes < 48 * 60 ? `${(minutes / 60).toFixed(0)} h` : `${(minutes / 1_440).toFixed(0)} d`;
}

export const lossText = (share: unknown): string =>
  share === null || share === undefined ? '-' : `${(100 * Number(share)).toFixed(2)} %`;

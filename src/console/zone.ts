/** Times in UTC, or in the browser's zone. The address of a view always holds UTC. */
import { isoTime } from '../vocabulary/time/hlc.ts';
import { type Moment, momentOf, utcText } from '../vocabulary/time/moment.ts';

export interface Zone {
  readonly isLocal: boolean;
  /** `2026-03-01 13:00:07 +01:00`, which `read` takes back in any zone. */
  text(time: number | string): string;
  read(typed: string, now: number): Moment | undefined;
}

const NAMES_ITS_ZONE = /^@|(z|utc|:\d\d(\.\d+)? ?[+-]\d\d:?\d\d)$/i;

const offsetAt = (ms: number): number => -60_000 * new Date(ms).getTimezoneOffset();
/** The moment at which the local clock shows what a clock in UTC shows at `wall`. */
const fromWall = (wall: number): number => new Date(isoTime(wall).slice(0, -1)).getTime();

const UTC: Zone = { isLocal: false, text: utcText, read: momentOf };

const LOCAL: Zone = {
  isLocal: true,
  text(time) {
    const ms = new Date(time).getTime();
    const offset = offsetAt(ms);
    const name = `${offset < 0 ? '-' : '+'}${isoTime(Math.abs(offset)).slice(11, 16)}`;
    return utcText(Math.max(0, ms + offset)).replace('UTC', name);
  },
  read(typed, now) {
    const wall = momentOf(typed, now + offsetAt(now));
    if (wall === undefined || 'position' in wall) return wall;
    const isDuration = wall.first === wall.last && !typed.includes(':');
    if (isDuration) return momentOf(typed, now);
    if (NAMES_ITS_ZONE.test(typed)) return wall;
    const first = fromWall(wall.first);
    // A day may have 23 or 25 hours.
    const isDay = !typed.includes(':');
    return { first, last: isDay ? fromWall(wall.last + 1) - 1 : first + wall.last - wall.first };
  },
};

export const zoneOf = (name: string | undefined): Zone => (name === 'local' ? LOCAL : UTC);

/** Pairs of lines that are drawn at random. UPLINK_SEEDS=FIRST,COUNT chooses them. */
import { judgePairs } from './uplinks/scenes.ts';

const [first = 0, count = 20] = process.env['UPLINK_SEEDS']?.split(',').map(Number) ?? [];
judgePairs(first, count);

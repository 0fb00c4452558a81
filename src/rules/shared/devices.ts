import { MARK } from '../state.ts';

const PREFIX = 'arctun';
/** Every tunnel's device, as nftables has it. */
export const DEVICES = `${PREFIX}*`;
/** `arctun` and the peer's number, which its mark has too: 10 characters. */
export const deviceName = (mark: number): string =>
  `${PREFIX}${(mark & MARK.numberMask).toString(16).padStart(4, '0')}`;

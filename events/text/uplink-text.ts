import { type Declared, uplinksOf } from '../net/uplinks.ts';

/** `wan1, wan2, lte0 (standby)`. */
export const uplinksText = (declared: Declared): string =>
  uplinksOf(declared)
    .map(({ name, standby }) => (standby ? `${name} (standby)` : name))
    .join(', ') || 'none';

/** A renamed site gets a suffix. The questions strip it from every answer, so the rules judge a life as if no name had changed. */
import type { Site } from './contract.ts';

const SUFFIX = 'renamed2';

export const renamed = (site: Site): string => `${site}${SUFFIX}`;
export const withPlannedNames = (text: string): string => text.replaceAll(SUFFIX, '');

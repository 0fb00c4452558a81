/** fast-check with a fixed seed. Its own default is a random one, which would make every run a search. */
import * as fc from 'fast-check';
import { firstSeed } from './seeds.ts';

fc.configureGlobal({ seed: firstSeed(1) });

export default fc;

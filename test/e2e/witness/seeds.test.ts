import t from 'tap';
import { testSeeds } from './invented.ts';

// An outage of the exit takes half a minute, so only the long file has those.
testSeeds(t, [1], ['stop the entry', 'kill the entry', 'delete a route behind a partition']);

import t from 'tap';
import { runHomes } from './homes.ts';

t.setTimeout(300_000);
await runHomes(t);

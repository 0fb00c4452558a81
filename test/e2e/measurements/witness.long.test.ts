import t from 'tap';
import { type Story, witness } from './witness.ts';

const LOSSY = { rateMbit: 50, delayMs: 20, lossPercent: 3 };
const STORIES: readonly Story[] = [
  { seed: 1, link: { rateMbit: 200, delayMs: 2 }, transport: 'tcp', killed: 'entry' },
  { seed: 2, link: LOSSY, transport: 'kcp', killed: 'exit' },
  { seed: 3, link: LOSSY, transport: 'tcp', killed: 'entry' },
  { seed: 4, link: { rateMbit: 100, delayMs: 5 }, transport: 'kcp', killed: 'entry', waits: true },
];

t.setTimeout(1_800_000);
for (const story of STORIES) t.test(JSON.stringify(story), { timeout: 600_000 }, (t) => witness(t, story));

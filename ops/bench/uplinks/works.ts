/** The works of the uplinks benchmark, each with the ways that it applies to. */
import { setTimeout as sleep } from 'node:timers/promises';
import { watchLine } from '../../lab/line-counters.ts';
import { PAUSING, watchPauses } from '../../lab/pauses.ts';
import { cutLines } from '../../lab/uplinks.ts';
import type { Sites } from '../lines/sites.ts';
import { type Figures, LOADS, sparse, together, upload, type Work } from '../lines/works.ts';

const ACTIVE = ['tcp', 'kcp', 'auto'];
const BESIDE = ['first', 'second', 'mptcp', ...ACTIVE];
/** For the agents to notice that a line is back. */
const RETURN_MS = 5_000;

/** The line dies after a third of the time. */
async function death({ lab }: Sites, line: string, seconds: number): Promise<Figures> {
  const pauses = await watchPauses(lab);
  await sleep(seconds * 333);
  pauses.forget();
  await cutLines(lab, line);
  await sleep(seconds * 667);
  const found = pauses.read();
  await Promise.all([cutLines(lab), pauses.stop()]);
  await sleep(RETURN_MS);
  return {
    ...Object.fromEntries(PAUSING.map((name) => [`pause of the ${name}, s`, found[name].pause])),
    errors: PAUSING.filter((name) => found[name].error !== null).length,
  };
}

async function rest({ lab }: Sites, seconds: number): Promise<Figures> {
  const counters = await watchLine(lab, 'entry', 'wan1');
  const before = counters();
  await sleep(seconds * 1_000);
  const after = counters();
  const bytes = after.sent + after.received - before.sent - before.received;
  return { 'second line, MB a day': (bytes / seconds) * 0.0864 };
}

const { idle, one, eight } = LOADS as Record<'idle' | 'one' | 'eight', Work>;

export const WORKS: Readonly<Record<string, Work & { readonly ways: readonly string[] }>> = {
  idle: { ...idle, ways: BESIDE.filter((way) => way !== 'mptcp') },
  one: { ...one, ways: BESIDE },
  eight: { ...eight, ways: BESIDE },
  upload: { title: '1 upload', ways: BESIDE, run: (sites, seconds) => upload(sites, 1, seconds) },
  uploads: {
    title: '8 uploads, a call and a terminal',
    ways: BESIDE,
    run: (sites, seconds) => together(upload(sites, 8, seconds), sparse(sites, seconds)),
  },
  'first-dies': {
    title: 'The first line dies silently under a terminal, a download and a call',
    ways: [...ACTIVE, 'standby'],
    run: (sites, seconds) => death(sites, 'entry/wan0', seconds),
  },
  'second-dies': {
    title: 'The second line dies likewise',
    ways: ACTIVE,
    run: (sites, seconds) => death(sites, 'entry/wan1', seconds),
  },
  rest: { title: 'A standby while the site is idle', ways: ['standby'], run: rest },
  spare: {
    title: 'A standby beside 8 downloads on the first line',
    ways: ['standby'],
    run: (sites, seconds) => together(rest(sites, seconds), eight.run(sites, seconds)),
  },
};

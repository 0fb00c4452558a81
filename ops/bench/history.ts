/**
 * Questions about a long log, to a real agent: past states with /livez beside them, also on a host that joined later, and the console in Chromium.
 *
 *   node --import=tsx ops/bench/history.ts [--events 100000]
 */
import './lab-programs.ts';
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { Position } from '../../events/brand.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { isoTime } from '../../events/hlc.ts';
import { callerOf, createCluster, eventually, type Member } from '../../test/e2e/cluster.ts';
import { openConsole } from '../../test/e2e/console/browser.ts';
import { describeMachine } from './machine.ts';
import { spread } from './statistics.ts';
import { openStoppedLog } from './stopped-log.ts';

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
const EVENTS = Number(
  parseArgs({ options: { events: { type: 'string', default: '100000' } } }).values.events,
);
const ROUNDS = 5;
const LIMIT_MS = 600_000;

const { lab, member } = await createCluster({ agents: ['entry', 'exit', 'later'], join: false });
const { agent, identity } = member(0);
const call = callerOf(member(0));
await call('POST', '/v1/peers', { address: member(1).agent.address });
const { id } = JSON.parse(
  await call('POST', '/v1/services', { name: 'bench', target_peer_id: member(1).identity.peer_id }),
);
await call('POST', `/v1/services/${id}/routes`, {
  routes: Array.from({ length: 100 }, (_, n) => ({ priority: 1, dest_cidr: `10.1.${n}.0/24` })),
});
await Promise.all(lab.agents.map((one) => one.stop()));

// Six of ten events change a route; the others are passes of one reconciler.
const log = openStoppedLog(agent);
const routes = log.read({ types: ['route.added'] });
const eventAt = (n: number): AnyNewEvent =>
  n % 500 < 300
    ? {
        type: 'route.updated',
        entity: routes[n % 100]?.entity ?? '',
        data: { service_id: id, priority: n % 60_000 },
      }
    : {
        type: 'reconcile.applied',
        entity: 'reconciler:firewall',
        data: { reconciler: 'firewall', digest: '0'.repeat(64), position: n, changes: 1 },
      };
const context = { actor: { kind: 'system', id: null, address: null }, correlationId: 'bench' } as const;
while (log.head < EVENTS)
  log.append(
    Array.from({ length: 500 }, (_, n) => eventAt(log.head + n)),
    context,
  );
const middle = isoTime(log.recordedAt(Math.round(EVENTS / 2) as Position) ?? 0);
const end = isoTime(log.recordedAt(log.head) ?? 0);
log.close();
await lab.startAgent('entry', { wait: false });
await eventually('the start', () => call('GET', '/livez'), LIMIT_MS);

async function timed(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return Math.round(performance.now() - began);
}

async function question(title: string, path: string, host = member(0)): Promise<void> {
  const { agent, token } = host;
  const call = callerOf(host);
  let answered = false;
  const took = timed(async () => {
    const { status, text } = await agent.request('GET', path, { token, timeout: LIMIT_MS });
    if (status !== 200) throw new Error(text);
    answered = true;
  });
  let slowest = 0;
  for (; !answered; await sleep(20)) slowest = Math.max(slowest, await timed(() => call('GET', '/livez')));
  console.log(`${title}: ${await took} ms, slowest /livez ${slowest} ms`);
}

console.log(`${describeMachine()}\n${EVENTS} events, load ${loadavg()[0]}`);
await question('drift --at the middle, before any waypoint exists', `/v1/drift?at=${middle}`);
await question('the remaining waypoints', '/v1/replay?projection=peers');
await question('drift --at the middle', `/v1/drift?at=${middle}`);
await question('replay --until the middle', `/v1/replay?until=${middle}`);
await question('which --at the middle', `/v1/which?address=10.1.7.1&at=${middle}`);
await question('summary of the timeline', '/v1/timeline');

const { page, url, signIn, scrub, close } = await openConsole(agent);
await page.emulateMedia({ reducedMotion: 'no-preference' });
/** Resolves in the page, at the first frame in which the condition holds, with the page's clock. */
const shown = (condition: string) =>
  page.evaluate<number>(
    `new Promise((done) => { const look = () => (${condition} ? done(performance.now()) : requestAnimationFrame(look)); look(); })`,
  );
const firstViews: number[] = [];
const changes: number[] = [];
await eventually(
  'the agent takes changes',
  () => call('PUT', `/v1/services/${id}`, { name: 'ready' }),
  LIMIT_MS,
);
for (let round = 0; round < ROUNDS; round += 1) {
  await page.goto(url);
  const loaded = await page.evaluate<number>(
    "addEventListener('submit', (event) => { window.submitted = event.timeStamp; }), performance.getEntriesByType('navigation')[0].domContentLoadedEventEnd",
  );
  const [seen] = await Promise.all([
    shown("document.querySelector('.site') && document.querySelector('.bar')"),
    signIn(identity),
  ]);
  firstViews.push(loaded + seen - (await page.evaluate<number>('submitted')));
  await call('PUT', `/v1/services/${id}`, { name: `round-${round}` });
  changes.push(
    await timed(() => shown(`document.querySelector('.map').textContent.includes('round-${round}')`)),
  );
  await page.evaluate('sessionStorage.clear()');
}
await page.evaluate(
  'window.stamps = []; requestAnimationFrame(function note(now) { stamps.push(now); requestAnimationFrame(note); })',
);
await scrub(0.95, 0.05, 300);
const frames = await page.evaluate<number[]>('stamps.slice(1).map((now, index) => now - stamps[index])');
console.log(`first view (page load, and sign-in to map and timeline), ms: ${spread(firstViews, 0)}`);
console.log(`a change appears, ms: ${spread(changes, 0)}`);
console.log(`${frames.length} frames while scrubbing, ms: ${spread(frames, 0)}; load ${loadavg()[0]}`);
await close();

const later = member(2);
await lab.startAgent('later');
await call('POST', '/v1/peers', { address: later.agent.address });
const digestOf = async (host: Member) =>
  JSON.parse(await callerOf(host)('GET', '/v1/cluster/status')).projection_digest;
await eventually(
  'the new host has the history',
  async () => (await digestOf(later)) === (await digestOf(member(0))),
  LIMIT_MS,
);
await question('joined later: its waypoints', `/v1/replay?projection=peers&until=${end}`, later);
await question('joined later: replay --until the middle', `/v1/replay?until=${middle}`, later);
await question('joined later: which --at the middle', `/v1/which?address=10.1.7.1&at=${middle}`, later);
await lab.destroy();

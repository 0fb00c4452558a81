/** Sites with uplinks and a `reject` service between them. The witnesses are the client's own record and the providers' counters. */

import type { Test } from 'tap';
import { watchLine } from '../../../ops/lab/line-counters.ts';
import { PAUSING, watchPauses } from '../../../ops/lab/pauses.ts';
import { cutLines, findLine } from '../../../ops/lab/uplinks.ts';
import { applied, replicated } from '../scenes/barrier.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { createUplinkCluster, type UplinkOptions } from '../scenes/uplinks.ts';
import { SERVER_ROUTES } from '../scenes/watched-line.ts';

export const PATIENCE = 90_000;
const DOWNLOAD_BYTES_A_SECOND = 500_000;

export async function createSite(t: Test, options: UplinkOptions) {
  const cluster = await createUplinkCluster(options);
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  /** A host that has just started refuses changes for a moment. */
  const call = async (side: number, ...request: Parameters<ReturnType<typeof callerOf>>) =>
    JSON.parse(await eventually(request.join(' '), () => callerOf(member(side))(...request), PATIENCE));
  const idOf = (side: number) => member(side).identity.peer_id;
  let renames = 0;

  /** Each side makes a change that the other must learn. */
  async function gossips(): Promise<void> {
    renames += 1;
    for (const side of [0, 1])
      await call(side, 'PUT', `/v1/peers/${idOf(side)}`, { name: `p${side}-${renames}` });
    await replicated([member(0), member(1)], PATIENCE);
  }

  /** Starts a terminal, a download and a call. They have to last until the test ends. */
  async function carry(transport_type: string, more: object = {}) {
    const service = { name: 'web', target_peer_id: idOf(1), transport_type, on_failure: 'reject', ...more };
    const path = `/v1/services/${(await call(0, 'POST', '/v1/services', service)).id}`;
    await call(0, 'POST', `${path}/routes`, { routes: SERVER_ROUTES });
    await applied([member(0), member(1)], PATIENCE);
    const pauses = await watchPauses(lab, DOWNLOAD_BYTES_A_SECOND);
    /** More answers than any buffer held. */
    async function flows(when: string): Promise<void> {
      const before = pauses.read();
      const silent = () => PAUSING.filter((name) => pauses.read()[name].answers < before[name].answers + 25);
      const errors = () => PAUSING.flatMap((name) => pauses.read()[name].error ?? []);
      await eventually(when, async () => silent().length === 0 || errors().length > 0, PATIENCE).catch(
        () => {},
      );
      t.same({ silent: silent(), errors: errors() }, { silent: [], errors: [] }, when);
      t.comment(`pauses: ${PAUSING.map((name) => pauses.read()[name].pause.toFixed(1)).join(' ')} s`);
      pauses.forget();
    }
    await flows('at first');
    return flows;
  }

  return {
    ...cluster,
    call,
    gossips,
    carry,
    cut: (...lines: string[]) => cutLines(lab, ...lines),
    /** The bytes on a line, in both directions. */
    async meter(line: string): Promise<() => number> {
      const counters = await watchLine(lab, 'core', findLine(lab, line).provider.name);
      return () => counters().sent + counters().received;
    },
    /** Each side asks the other through its own agent. */
    async forwards(): Promise<void> {
      for (const side of [0, 1])
        await eventually(
          'a request is forwarded',
          async () => {
            const { agent, token } = member(side);
            const headers = { 'x-arctic-peer': idOf(1 - side) };
            const { status, text } = await agent.request('GET', '/v1/services', { token, headers });
            if (status !== 200) throw new Error(text);
            return true;
          },
          PATIENCE,
        );
    },
    async recorded(type: string): Promise<unknown[]> {
      const pages = await Promise.all([0, 1].map((side) => call(side, 'GET', `/v1/events?type=${type}`)));
      return pages.flatMap(({ events }) => events.map(({ data }: { data: unknown }) => data));
    },
  };
}

/** Each of these lines dies in turn, and the one before it is back by then. */
export async function testDeaths(
  t: Test,
  options: UplinkOptions,
  transport: string,
  deaths: readonly string[][],
): Promise<void> {
  const site = await createSite(t, options);
  const flows = await site.carry(transport);
  for (const lines of deaths) {
    await site.cut(...lines);
    await flows(`without ${lines.join(' and ')}`);
    await site.gossips();
    await site.forwards();
    await site.cut();
    await site.gossips();
  }
  t.same(await site.recorded('peer.unreachable'), []);
  t.same(await site.recorded('drift.found'), []);
}

/** With `--db`, requests go to the API's own handlers in this process, so a file and an agent answer alike. */
import type { Clock } from '../../src/vocabulary/clock.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { MemberDatabases } from '../audit/offline.ts';
import { startProgress } from '../output/progress.ts';
import { printable, type Terminal } from '../output/terminal.ts';
import type { Exchange } from './exchange.ts';

export async function openOfflineExchange(
  path: string,
  deps: { readonly terminal: Terminal; readonly clock: Clock },
  members?: MemberDatabases,
): Promise<Exchange> {
  const { openOfflineApi } = await import('../../src/api/offline.ts');
  const api = await openOfflineApi(path, deps.clock, members).finally(
    startProgress(deps, 'reading the log').end,
  );
  const { host, position, endedAt } = api;
  const end = endedAt === undefined ? 'is empty' : `ends at ${utcText(endedAt)} (position ${position})`;
  deps.terminal.note(printable(`Note: this is the log of ${host}. It ${end}.`));
  const opened = new Map([[path, Promise.resolve(api)]]);
  async function apiOf(peerId: string | undefined) {
    const file = peerId === undefined || members === undefined ? path : await members(peerId);
    const one = opened.get(file) ?? openOfflineApi(file, deps.clock, members);
    opened.set(file, one);
    return one;
  }
  const send: Exchange['send'] = async (request) => ({
    ...(await (await apiOf(request.headers['x-arctic-peer'])).get(request.path)),
    contentType: 'application/json',
  });
  const close = async () =>
    void (await Promise.allSettled([...opened.values()].map(async (one) => (await one).close())));
  return { send, open: send, close };
}

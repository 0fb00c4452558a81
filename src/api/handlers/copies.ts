/** Serves a full member's copies of the other members' records (src/audit/copies.ts): as a file, and as answers about the past. */
import { Readable } from 'node:stream';
import { Type } from 'typebox';
import { PeerIdField } from '../../../events/catalogue/fields.ts';
import { readerOn } from '../../../events/log/log.ts';
import { openScratchDatabase } from '../../../events/log/schema.ts';
import { isLimited } from '../../../projections/roles.ts';
import { writeCopyFile } from '../../audit/copy-file.ts';
import { buildCopyLog, type Copy } from '../../audit/copy-log.ts';
import { isMember } from '../../commands/peers.ts';
import { pauseIfDue } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { ApiContext, App } from '../context.ts';
import { createWorkBudget, type WorkBudget } from '../limits/work-budget.ts';
import { type OfflineApi, offlineApiOn } from '../offline.ts';
import { operationOf } from '../schemas/operations.ts';
import { recordAudit } from './audit.ts';

const CopyParams = Type.Object({ id: PeerIdField });
const AnswerQuery = Type.Object(
  {
    request: Type.String({
      pattern: '^/v1/[!-~]{1,4000}$',
      description: 'The path and query of a GET request about the past.',
      examples: ['/v1/history?of=web'],
    }),
  },
  { additionalProperties: false },
);

/** A copy also serves the raw events, which have the license. Only the scope `admin` may read those. */
function requireHistoryRequest(request: string): void {
  const [path = ''] = request.split('?');
  const { scope, orScope } = operationOf('GET', path) ?? {};
  if (scope === 'history.read' || orScope === 'history.read') return;
  const message = `a copy serves only the requests of the scope history.read, which excludes ${path}`;
  throw new ArcticError('INVALID_REQUEST', `${message}.`, [{ pointer: 'querystring/request', message }]);
}

/** Built logs that stay open for further questions, and for how long after the last one. */
const MAX_OPEN = 8;
const IDLE_MS = 600_000;

interface Opened {
  /** The state of the copy from which it was built. */
  readonly stamp: string;
  readonly api: Promise<OfflineApi>;
  readonly budget: WorkBudget;
  users: number;
  cancel: () => void;
}

export function copyEndpoints(app: App, context: ApiContext): void {
  const { log, views, copies, identity, clock } = context;
  /** The least recently used comes first. */
  const opened = new Map<PeerId, Opened>();
  /** A host that was a full member once may still have copies. */
  const summaryOf = (id: PeerId) => (isLimited(views, log.origin) ? undefined : copies.summaryOf(id));

  function requireCopy(member: PeerId) {
    const [summary, peer] = [summaryOf(member), views.peers.get(member)];
    if (summary === undefined || peer === undefined)
      throw new ArcticError(
        'NOT_FOUND',
        `this host has no copy of the record of ${peer?.name ?? member}. Ask another full member with --peer.`,
      );
    const copy: Copy = {
      member,
      publicKey: peer.public_key,
      pageOf: (number) => copies.pageOf(member, number),
      parentOf: (number) => copies.parentOf(member, number),
    };
    return { copy, ...summary };
  }

  async function build(copy: Copy, pages: number, budget: WorkBudget): Promise<OfflineApi> {
    const db = openScratchDatabase({ origin: copy.member, publicKey: copy.publicKey, createdAtMs: 0 });
    try {
      await buildCopyLog(copy, pages, log, db);
    } catch (error) {
      db.close();
      throw error;
    }
    budget.renew();
    return offlineApiOn(readerOn(db, `the copy of ${copy.member}`, 'none', budget.spend), clock);
  }

  function open(copy: Copy, pages: number, stamp: string): Opened {
    const name = views.peers.get(copy.member)?.name;
    const message = `the copy of the record of ${name} takes too long to search. Ask about a shorter period, or run 'arctic audit export --all' and query the bundle with --db.`;
    const budget = createWorkBudget(clock, () => new ArcticError('UNAVAILABLE', message));
    return { stamp, api: build(copy, pages, budget), budget, users: 0, cancel: () => {} };
  }

  const close = ({ api }: Opened): Promise<void> => api.then((one) => one.close()).catch(() => {});

  function evict(member: PeerId): void {
    const one = opened.get(member);
    opened.delete(member);
    one?.cancel();
    if (one?.users === 0) void close(one);
  }

  async function ask(member: PeerId, url: string) {
    const { copy, pages, until } = requireCopy(member);
    const stamp = `${pages} ${until}`;
    if (opened.get(member)?.stamp !== stamp) evict(member);
    const one = opened.get(member) ?? open(copy, pages, stamp);
    opened.delete(member);
    opened.set(member, one);
    for (const oldest of [...opened.keys()].slice(0, -MAX_OPEN)) evict(oldest);
    one.cancel();
    one.cancel = clock.after(IDLE_MS, () => evict(member));
    one.users += 1;
    try {
      one.budget.renew();
      const answer = await (await one.api).get(url);
      // A reader that was stopped midway is not used again.
      one.budget.spend();
      return answer;
    } catch (error) {
      if (opened.get(member) === one) evict(member);
      throw error;
    } finally {
      one.users -= 1;
      if (one.users === 0 && opened.get(member) !== one) void close(one);
    }
  }

  app.addHook('onClose', async () => {
    for (const member of [...opened.keys()]) evict(member);
  });

  app.get('/v1/copies', () => ({
    copies: views.peers.list().flatMap((peer) => {
      const summary = summaryOf(peer.id);
      if (summary === undefined) return [];
      const { until, mark, versions } = summary;
      const end = { until: isoTime(until), position: mark[0], hash: mark[2], versions };
      return { peer_id: peer.id, name: peer.name, is_member: isMember(peer), ...end };
    }),
  }));

  app.get('/v1/copies/:id', { schema: { params: CopyParams } }, (request, reply) => {
    const { params, method } = request;
    const { copy, pages } = requireCopy(params.id as PeerId);
    async function* pieces(): AsyncGenerator<string> {
      const data = { format: 'copy', is_filtered: false, without_license: true } as const;
      await recordAudit(context, request, { type: 'audit.exported', entity: copy.member, data });
      for (const piece of writeCopyFile(copy, pages, identity)) {
        yield piece;
        await pauseIfDue();
      }
    }
    return reply
      .header('content-type', 'application/x-ndjson; charset=utf-8')
      .header('cache-control', 'no-store')
      .send(Readable.from(method === 'HEAD' ? [] : pieces(), { objectMode: false }));
  });

  const schema = { params: CopyParams, querystring: AnswerQuery };
  app.get('/v1/copies/:id/query', { schema }, async ({ params, query }, reply) => {
    requireHistoryRequest(query.request);
    const { status, text } = await ask(params.id as PeerId, query.request);
    return reply.code(status).header('content-type', 'application/json; charset=utf-8').send(text);
  });
}

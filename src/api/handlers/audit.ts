import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { HlcField, PeerIdField } from '../../../events/catalogue/fields.ts';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { GENESIS_HASH } from '../../../events/proof/chain.ts';
import { expectTypes } from '../../../events/wanted-types.ts';
import { createAnnotator } from '../../../projections/history/annotator.ts';
import { createChanges } from '../../../projections/history/change.ts';
import { BundleSeal, bundleMessage, type Seal } from '../../audit/bundle.ts';
import type { AuditOptions } from '../../audit/contract.ts';
import { exportAudit } from '../../audit/export.ts';
import { type AuditFilter, type ChainEnd, isWhole } from '../../audit/format.ts';
import { exportReport } from '../../audit/report.ts';
import { boundMs } from '../../audit/selection.ts';
import { expectSameCluster } from '../../audit/series.ts';
import { covers } from '../../commands/scopes.ts';
import { calling, nextSlice } from '../../scheduling/slices.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { momentText, type Span } from '../../vocabulary/time/moment.ts';
import { type ApiContext, type App, actorOf } from '../context.ts';
import { Moment, momentIn } from '../http/moment.ts';
import { HttpRefusal } from '../http/refusal.ts';
import { createRateLimit } from '../limits/rate-limit.ts';

const AuditQuery = Type.Object(
  {
    since: Type.Optional(Moment),
    until: Type.Optional(Moment),
    type: Type.Optional(
      Type.String({ maxLength: 500, description: 'One or more values, separated by commas.' }),
    ),
    actor: Type.Optional(
      Type.String({
        maxLength: 100,
        description: 'Name or id of a credential or peer, or `system` or `recovery`.',
      }),
    ),
    format: Type.Optional(Type.Union([Type.Literal('jsonl'), Type.Literal('csv'), Type.Literal('report')])),
    annotate: Type.Optional(Type.Boolean({ description: 'The same as `format=report`.' })),
    concise: Type.Optional(Type.Boolean({ description: 'Leave routine events out of a report.' })),
    with_witnesses: Type.Optional(
      Type.Boolean({
        description:
          "Ask the other members to countersign this host's history now, and include their signatures in the export. This option does not work with the `report` format.",
      }),
    ),
    without_license: Type.Optional(
      Type.Boolean({
        description:
          'Replace the events that contain the license with their hashes. This is the default, and `false` needs the `admin` scope.',
      }),
    ),
  },
  { additionalProperties: false },
);

const ContinueBody = Type.Object(
  {
    after: Type.Array(
      Type.Object(
        {
          origin: PeerIdField,
          stream: Type.Union([Type.Literal('config'), Type.Literal('local')]),
          last_seq: Type.Integer({ minimum: 0 }),
          last_hash: Type.String({ pattern: '^[0-9a-f]{64}$', examples: [GENESIS_HASH] }),
          last_hlc: HlcField,
        },
        { additionalProperties: false },
      ),
      {
        minItems: 1,
        description:
          'Continues an earlier export. Copy this value from `extent.covers` in the last record of that export, and set `since` to the time at which that export ended.',
      },
    ),
  },
  { additionalProperties: false },
);

const SealBody = Type.Object({ sha256: BundleSeal.properties.sha256 }, { additionalProperties: false });

/** A witness that is slower leaves its earlier signature in the export. */
const WITNESS_TIMEOUT_MS = 10_000;

/** For each credential. Every seal is an event, and the log never shrinks. */
const SEALS = { burst: 60, perSecond: 1 / 600, maxKeys: 10_000 };

const CONTENT_TYPES = {
  jsonl: 'application/x-ndjson; charset=utf-8',
  csv: 'text/csv; charset=utf-8; header=present',
};

/** A full disk must not block the audit of that host. The agent's log then has the only record. */
export async function recordAudit(
  { executor, logger }: ApiContext,
  { caller, id }: FastifyRequest,
  event: AnyNewEvent,
): Promise<void> {
  try {
    await executor.executeInSlices({ actor: actorOf(caller), correlationId: id }, () =>
      calling(() => ({ events: [event], result: null })),
    );
  } catch (error) {
    logger.warn(
      { err: error, client: caller.clientId, ...event },
      'an audit request was not recorded as an event',
    );
  }
}

/** The history with its proof, streamed: a page of the log is read when the one before it is on its way. */
export function auditEndpoints(app: App, context: ApiContext): void {
  const { log, identity, clock, directory, peerSide, projections } = context;

  const seals = createRateLimit(SEALS, { clock });

  const contact: AuditOptions['contact'] = (member) => {
    const seen = peerSide.observed(member);
    return { heardAt: Date.parse(seen?.last_seen_at ?? '') || 0, reachable: seen?.state === 'active' };
  };

  async function* pieces(
    asked: Omit<AuditOptions, 'exportedAtMs'>,
    request: FastifyRequest,
  ): AsyncGenerator<string> {
    await log.indexed();
    if (asked.witnesses) await peerSide.witness(WITNESS_TIMEOUT_MS);
    const { format, filter } = asked;
    let isRecorded = false;
    const options = { ...asked, exportedAtMs: clock.now() };
    const text =
      format === 'report'
        ? exportReport(
            log,
            createChanges(),
            createAnnotator(log, (event) => projections.contestedFields(event)),
            options,
          )
        : exportAudit(log, createChanges(), options);
    for (const piece of text) {
      // The export has fixed its end by now, so the next one has this event.
      if (!isRecorded)
        await recordAudit(context, request, {
          type: 'audit.exported',
          entity: log.origin,
          data: {
            format,
            is_filtered: !isWhole(filter) || filter.until !== null,
            without_license: filter.without_license === true,
          },
        });
      isRecorded = true;
      if (piece !== '') yield piece;
      await nextSlice();
    }
  }

  async function answer(query: Static<typeof AuditQuery>, reply: FastifyReply, after?: readonly ChainEnd[]) {
    const { caller, method } = reply.request;
    const bound = (name: 'since' | 'until', edge: keyof Span): string | null => {
      const text = query[name];
      return text === undefined ? null : momentText(momentIn(text, name, clock.now()), edge);
    };
    const isAdmin = covers(caller.scopes, 'admin');
    if (!isAdmin && query.without_license === false)
      throw new ArcticError(
        'FORBIDDEN',
        "an export with the license needs the scope admin. To export without the license, omit 'without_license' or set it to true.",
      );
    const format = query.format ?? (query.annotate || query.concise ? 'report' : 'jsonl');
    // A report has no license to omit.
    const withholds = query.without_license ?? (!isAdmin || format !== 'report');
    const types = query.type?.split(',') ?? null;
    // In full, for it stands in the export and is read there without this API.
    const filter: AuditFilter = {
      since: bound('since', 'first'),
      until: bound('until', 'last'),
      types,
      actor: query.actor === undefined ? null : await directory.idOf(query.actor, 'actor'),
      ...(withholds && { without_license: true }),
      ...(after && { continued: true }),
      ...(query.concise && { concise: true }),
    };
    if (types !== null) expectTypes(types, log);
    if (after !== undefined && boundMs(filter.since) === undefined)
      throw new ArcticError(
        'INVALID_REQUEST',
        "to continue an earlier export, set 'since' to the time at which that export ended.",
      );
    if (after !== undefined) expectSameCluster(log, after);
    if ((query.annotate || query.concise) && format !== 'report')
      throw new ArcticError(
        'INVALID_REQUEST',
        `the '${query.annotate ? 'annotate' : 'concise'}' parameter works only with the 'report' format, not with '${format}'.`,
      );
    if (query.with_witnesses && format === 'report')
      throw new ArcticError(
        'INVALID_REQUEST',
        "the 'with_witnesses' parameter works only with the 'jsonl' and 'csv' formats, because the 'report' format contains no signatures.",
      );
    const text =
      method === 'HEAD'
        ? []
        : pieces(
            {
              format,
              filter,
              after,
              contact,
              seal: identity,
              witnesses: query.with_witnesses,
            },
            reply.request,
          );
    const extension = format === 'jsonl' ? format : 'csv';
    const day = new Date(clock.now()).toISOString().slice(0, 10);
    return reply
      .header('content-type', CONTENT_TYPES[extension])
      .header('content-disposition', `attachment; filename="arctic-audit-${day}.${extension}"`)
      .header('cache-control', 'no-store')
      .send(Readable.from(text, { objectMode: false }));
  }

  app.get('/v1/audit', { schema: { querystring: AuditQuery } }, ({ query }, reply) => answer(query, reply));
  app.post('/v1/audit/seal', { schema: { body: SealBody } }, async (request): Promise<Seal> => {
    const {
      body: { sha256 },
      caller,
    } = request;
    const requested_by = caller.clientId ?? caller.kind;
    const seconds = seals.take(requested_by);
    if (seconds > 0)
      throw new HttpRefusal(
        new ArcticError(
          'RATE_LIMITED',
          `the bundle was not sealed, because this credential has used its ${SEALS.burst} seals, and gets one more every 10 minutes. Export again in ${seconds} s.`,
        ),
        { headers: { 'retry-after': String(seconds) } },
      );
    await recordAudit(context, request, { type: 'audit.sealed', entity: log.origin, data: { sha256 } });
    const said = {
      peer_id: log.origin,
      sha256,
      sealed_at: isoTime(clock.now()),
      requested_by,
    };
    return { ...said, signature: Buffer.from(identity.sign(bundleMessage(said))).toString('base64') };
  });
  // The ends of a large cluster's chains do not fit into a URL.
  app.post(
    '/v1/audit',
    { schema: { querystring: AuditQuery, body: ContinueBody } },
    ({ query, body }, reply) => answer(query, reply, body.after as ChainEnd[]),
  );
}

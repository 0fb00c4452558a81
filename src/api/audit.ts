import { Readable } from 'node:stream';
import { Type } from 'typebox';
import { type AuditOptions, exportAudit } from '../../events/audit/export.ts';
import type { AuditFilter } from '../../events/audit/format.ts';
import { ArcticError } from '../../events/errors.ts';
import { momentText, type Span } from '../../events/moment.ts';
import { nextSlice } from '../../events/slices.ts';
import { expectTypes } from '../../events/wanted-types.ts';
import { createChanges } from '../../projections/change.ts';
import { covers } from '../commands/scopes.ts';
import type { ApiContext, App } from './context.ts';
import { Moment, momentIn } from './moment.ts';

const AuditQuery = Type.Object(
  {
    since: Type.Optional(Moment),
    until: Type.Optional(Moment),
    type: Type.Optional(Type.String({ maxLength: 500, description: 'One or several, separated by commas.' })),
    actor: Type.Optional(
      Type.String({
        maxLength: 100,
        description: 'Name or id of a credential or peer, or `system` or `recovery`.',
      }),
    ),
    format: Type.Optional(Type.Union([Type.Literal('jsonl'), Type.Literal('csv'), Type.Literal('report')])),
    without_license: Type.Optional(
      Type.Boolean({
        description:
          'Replace the events that contain the license by their hashes. Always so without `admin`.',
      }),
    ),
  },
  { additionalProperties: false },
);

const CONTENT_TYPES = {
  jsonl: 'application/x-ndjson; charset=utf-8',
  csv: 'text/csv; charset=utf-8; header=present',
};

/** The history with its proof, streamed: a page of the log is read when the one before it is on its way. */
export function auditEndpoints(app: App, { log, identity, clock, directory }: ApiContext): void {
  async function* pieces(filter: AuditFilter, format: AuditOptions['format']): AsyncGenerator<string> {
    await log.indexed();
    const options = { format, filter, exportedAtMs: clock.now(), seal: identity };
    for (const piece of exportAudit(log, createChanges(), options)) {
      if (piece !== '') yield piece;
      await nextSlice();
    }
  }

  app.get(
    '/v1/audit',
    {
      schema: { querystring: AuditQuery },
    },
    async (request, reply) => {
      const { query } = request;
      const bound = (name: 'since' | 'until', edge: keyof Span): string | null => {
        const text = query[name];
        return text === undefined ? null : momentText(momentIn(text, name, clock.now()), edge);
      };
      const isAdmin = covers(request.caller.scopes, 'admin');
      if (!isAdmin && query.without_license === false)
        throw new ArcticError(
          'FORBIDDEN',
          'an export with the license needs the scope admin; leave without_license out.',
        );
      const types = query.type?.split(',') ?? null;
      // In full, for it stands in the export and is read there without this API.
      const filter: AuditFilter = {
        since: bound('since', 'first'),
        until: bound('until', 'last'),
        types,
        actor: query.actor === undefined ? null : await directory.idOf(query.actor, 'actor'),
        ...((query.without_license || !isAdmin) && { without_license: true }),
      };
      if (types !== null) expectTypes(types, log);
      const format = query.format ?? 'jsonl';
      const extension = format === 'jsonl' ? format : 'csv';
      const day = new Date(clock.now()).toISOString().slice(0, 10);
      return reply
        .header('content-type', CONTENT_TYPES[extension])
        .header('content-disposition', `attachment; filename="arctic-audit-${day}.${extension}"`)
        .header('cache-control', 'no-store')
        .send(Readable.from(request.method === 'HEAD' ? [] : pieces(filter, format), { objectMode: false }));
    },
  );
}

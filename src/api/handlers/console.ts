import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { ArcticError } from '../../vocabulary/errors.ts';
import type { ApiContext, App } from '../context.ts';

/** The files that ops/setup/console.mjs builds. No other name reaches the file system. */
const TYPES: ReadonlyMap<string, string> = new Map([
  ['index.html', 'text/html; charset=utf-8'],
  ['main.js', 'text/javascript; charset=utf-8'],
  ['style.css', 'text/css; charset=utf-8'],
  ['icon.svg', 'image/svg+xml'],
]);

const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cache-control': 'no-cache',
};

export const consoleIsOff = (): ArcticError =>
  new ArcticError('NOT_FOUND', 'the console is turned off on this agent (CONSOLE=0).');

/** The static files of the console. They hold no data, so they need no token. */
export function consoleEndpoints(app: App, { options: { consoleDirectory } }: ApiContext): void {
  const loaded = new Map<string, { readonly content: Buffer; readonly etag: string }>();

  async function load(name: string, directory: string) {
    const content = await readFile(join(directory, name)).catch((cause: unknown) => {
      throw new ArcticError(
        'UNAVAILABLE',
        `the console's file ${name} cannot be read; build or install Arctic again.`,
        [],
        { cause },
      );
    });
    const file = { content, etag: `"${hash('sha256', content, 'base64url')}"` };
    loaded.set(name, file);
    return file;
  }

  async function serve(request: FastifyRequest<{ Params: { '*'?: string } }>, reply: FastifyReply) {
    if (consoleDirectory === undefined) throw consoleIsOff();
    // The page's addresses are relative to /console.
    if (request.params['*'] === '') return reply.redirect('../../console');
    const name = request.params['*'] ?? 'index.html';
    const type = TYPES.get(name);
    if (type === undefined)
      throw new ArcticError('NOT_FOUND', 'the console has no such file; open /console.');
    const { content, etag } = loaded.get(name) ?? (await load(name, consoleDirectory));
    reply.headers({ ...HEADERS, etag });
    return request.headers['if-none-match'] === etag
      ? reply.code(304).send()
      : reply.type(type).send(content);
  }

  for (const path of ['/console', '/console/*']) app.get(path, { schema: { hide: true } }, serve);
}

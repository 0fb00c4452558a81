/** A PUT accepts the whole resource as a GET returned it, and ignores the fields that it cannot change. */
import type { FastifyRequest, RouteOptions } from 'fastify';
import { type TProperties, Type } from 'typebox';
import { isDryRun } from '../../vocabulary/dry-run.ts';
import type { Operation } from '../schemas/operation.ts';

/** The fields of a PUT's answer that its body lacks. */
export function readOnlyFields({ method, url, schema }: RouteOptions, { answers }: Operation): TProperties {
  const [body, answer] = [schema?.body, answers[200]];
  if (method !== 'PUT' || isDryRun(url) || !Type.IsObject(body) || !Type.IsObject(answer)) return {};
  return Object.fromEntries(Object.entries(answer.properties).filter(([name]) => !(name in body.properties)));
}

const writeBacks = new WeakSet<FastifyRequest>();

/** Whether the body had read-only fields, so the client has copied its other values from a GET. */
export const isWriteBack = (request: FastifyRequest): boolean => writeBacks.has(request);

export function allowWriteBack(route: RouteOptions, operation: Operation): void {
  const ignored = Object.keys(readOnlyFields(route, operation));
  if (ignored.length === 0) return;
  const drop = async (request: FastifyRequest) => {
    const { body } = request;
    // A body of read-only fields alone is a mistake: validation names them.
    if (
      typeof body !== 'object' ||
      body === null ||
      Object.keys(body).every((name) => ignored.includes(name))
    )
      return;
    if (ignored.some((name) => name in body)) writeBacks.add(request);
    for (const name of ignored) Reflect.deleteProperty(body, name);
  };
  route.preValidation = [route.preValidation ?? [], drop].flat();
}

// @ts-check
/** For `node --import`: makes an agent from the sources that stores the access rules and enforces none, as a thief's build would. */
import { register } from 'node:module';

const hook = `export const load = (url, context, next) =>
  url.endsWith('/projections/desired/access.ts')
    ? { format: 'module', shortCircuit: true, source: 'export const desiredAccess = () => undefined, senderBehind = desiredAccess' }
    : next(url, context)`;
register(`data:text/javascript,${encodeURIComponent(hook)}`);

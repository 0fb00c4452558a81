import type { SiteView, Views } from '../../../projections/views.ts';
import { ArcticError } from '../../vocabulary/errors.ts';

export const invalid = (pointer: string, message: string) =>
  new ArcticError('INVALID_REQUEST', message, [{ pointer, message }]);

/** By id or name, so that a change can name a site that an earlier change of its transaction creates. */
export const findSite = (views: Pick<Views, 'sites'>, named: string): SiteView | undefined =>
  views.sites().get(named) ?? views.sites().named(named);

export function requireSite(views: Views, named: string): SiteView {
  const site = findSite(views, named);
  if (site !== undefined) return site;
  throw new ArcticError('NOT_FOUND', `there is no site ${JSON.stringify(named)}; see: arctic sites list`);
}

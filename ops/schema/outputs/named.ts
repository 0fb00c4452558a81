/** The table of commands calls these schemas by their exported names. */
export { EXPORTED, FORMATTED, PLAN, RUN, VALIDATED, WRITTEN } from './compose.ts';
export { SIGN_IN_LINK } from './console.ts';
export {
  CURRENT,
  DELETED_ACCESS_RULE,
  DELETED_PEER,
  DELETED_ROUTE,
  DELETED_SERVICE,
  DELETED_SITE,
  LEFT,
  RENAMED,
  REVOKED,
  UNLOCKED,
} from './deletions.ts';
export {
  AUDITED,
  AUDITED_BUNDLE,
  AUDITED_SERIES,
  FOLD_VERIFIED,
  FOREIGN_LICENSE,
  LICENSE_DOCUMENT,
  LICENSE_ROOT,
  LOG_VERIFIED,
} from './history.ts';
export { BACKUP, BUNDLE, CLEANED, CONFIG, DOCTOR, INSTALLATION, RESTORED, SETUP, VERSION } from './host.ts';
export { LOGGED_IN, LOGGED_OUT } from './login.ts';

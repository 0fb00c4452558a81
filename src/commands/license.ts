import type { LicenseDocumentView, Views } from '../../projections/views.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { copyLicense, refuseExpired } from './bootstrap.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { requireLicense } from './gate.ts';
import type { LicenseState } from './license-state.ts';
import { isMember } from './peers.ts';

/** Peers named in a refusal. */
const MOST_NAMED = 10;

/**
 * Puts a verified license in the place of the one in force. Allowed in every state of the old one: it is the way out of
 * `read_only`. The license in force is the latest issued, so an older one is refused rather than stored without effect. For the
 * same reason there is no way back from one with too few nodes: it is refused too, unless `setAside` says that this is meant.
 */
export function decideReplaceLicense(
  views: Views,
  license: LicenseDocumentView,
  context: DecisionContext,
  options: { readonly setAside?: boolean | undefined } = {},
): Decision<null> {
  const current = requireLicense(views);
  if (license.customer_id !== current.customer_id) {
    throw new ArcticError(
      'LICENSE_MISMATCH',
      `license ${license.license_id} belongs to ${license.customer_id}, but this cluster belongs to ${current.customer_id}.`,
    );
  }
  if (license.license_id === current.license_id && license.signature === current.signature) {
    return { events: [], result: null };
  }
  refuseExpired(license, context.now);
  const issued = Date.parse(license.issued_at);
  const currentIssued = Date.parse(current.issued_at);
  if (issued < currentIssued || (issued === currentIssued && license.license_id < current.license_id)) {
    throw new ArcticError(
      'LICENSE_INVALID',
      `license ${license.license_id} was issued on ${license.issued_at}, before the one in force ` +
        `(${current.license_id}, ${current.issued_at}). Ask the issuer for a newer license.`,
    );
  }
  if (options.setAside !== true) refuseTooFewNodes(views, license);
  return {
    events: [
      { type: 'license.installed', entity: license.license_id, data: { license: copyLicense(license) } },
    ],
    result: null,
  };
}

/** Those that joined last are set aside; it concerns only who is not already. */
function refuseTooFewNodes(views: Views, license: LicenseDocumentView): void {
  const members = views.peers
    .list()
    .filter(({ membership }) => membership === 'member' || membership === 'set_aside')
    .sort((a, b) => (a.joined_hlc < b.joined_hlc ? -1 : 1));
  const stopped = members.slice(license.max_nodes).filter(isMember);
  if (stopped.length === 0) return;
  const names = stopped.map(({ name }) => name);
  const shown = names.length > MOST_NAMED ? [...names.slice(0, MOST_NAMED), '...'] : names;
  throw new ArcticError(
    'NODE_LIMIT_EXCEEDED',
    `license ${license.license_id} allows ${license.max_nodes} ` +
      `node${license.max_nodes === 1 ? '' : 's'}, and this cluster has ${members.length} members: the ` +
      `services of ${shown.join(', ')} would stop at once, and you could not reinstall the current ` +
      'license afterward. Ask the issuer for a license with more nodes, or first remove unused peers.',
  );
}

/** Records that this host's license is in another state than it was; nothing when it is in the same. */
export function decideLicenseState(
  license: LicenseDocumentView,
  last: { readonly licenseId: string; readonly state: LicenseState } | undefined,
  state: LicenseState,
): Decision<LicenseState> {
  const from = last?.licenseId === license.license_id ? last.state : null;
  if (from === state) return { events: [], result: state };
  return {
    events: [
      {
        type: 'license.state_changed',
        entity: license.license_id,
        data: { license_id: license.license_id, from, to: state },
      },
    ],
    result: state,
  };
}

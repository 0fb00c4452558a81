/** The commands that undo a change. The console only shows them. */

import { shellWord } from '../../cli/output/shell-word.ts';
import { ACCESS_ACTIONS } from '../vocabulary/access.ts';
import { PEER_SETTINGS } from '../vocabulary/peer-settings.ts';
import { addedOfRoute, ROUTE_SETTINGS } from '../vocabulary/route-settings.ts';
import { SETTINGS } from '../vocabulary/service-settings.ts';
import { isDefault, type Row } from '../vocabulary/setting.ts';
import { SITE_SETTINGS } from '../vocabulary/site-settings.ts';
import type { Change, Site } from './answers.ts';

function flag(name: string, value: unknown): string {
  if (typeof value === 'boolean') return value ? `--${name}` : `--no-${name}`;
  const text = String(value ?? '');
  return `--${name}${text.startsWith('-') ? '=' : ' '}${shellWord(text)}`;
}

/** The old values: of the changed fields, or of all that a deleted thing had. */
const oldFlags = ({ kind, before, fields }: Change, rows: readonly Row[]): readonly string[] =>
  rows
    .filter(({ field: name }) =>
      kind === 'removed' ? String(before?.[name] ?? '') !== '' : fields.some(({ field }) => field === name),
    )
    .map((row) =>
      flag(row.flag, before?.[row.field] ?? row.default ?? (row.kind === 'choice' ? 'any' : null)),
    );

const update = (command: string, flags: readonly string[]) => (flags.length === 0 ? [] : [command, ...flags]);

function undoService({ id, kind, before, fields, is_connection }: Change): readonly string[] {
  // It comes and goes with its sites.
  if (is_connection && kind !== 'changed') return [];
  if (before === null) return ['services delete', shellWord(id)];
  const flags = SETTINGS.filter((one) =>
    kind === 'removed' ? !isDefault(one, before[one.field]) : fields.some(({ field }) => field === one.field),
  ).map((one) => flag(one.flag, before[one.field] ?? one.default));
  return update(kind === 'removed' ? 'services create' : `services update ${shellWord(id)}`, flags);
}

function undoRoute(change: Change, all: readonly Change[]): readonly string[] {
  const { id, service_id } = change.after ?? change.before ?? {};
  const owner = all.find((one) => one.id === service_id);
  // Deleting the new service deletes its routes. A service that is created again has a new id.
  if (owner?.kind === 'added') return [];
  const service = flag('service', owner?.kind === 'removed' ? owner.before?.name : service_id);
  // By name, because a site that is created again has a new id too.
  const [source_site, dest_site] = ['source_site_id', 'dest_site_id'].map(
    (side) => change.fields.find(({ field }) => field === side)?.before,
  );
  const before = { ...addedOfRoute(({ unset }) => unset), ...change.before, source_site, dest_site };
  const flags = oldFlags({ ...change, before }, ROUTE_SETTINGS);
  const route = change.ambiguous ? shellWord(change.id) : Number(id);
  if (change.kind === 'added') return [`routes delete ${route}`, service];
  return update(
    change.kind === 'removed' ? `routes add ${service}` : `routes update ${route} ${service}`,
    flags,
  );
}

const isMember = (row: Change['after']): boolean => row?.membership === 'member';
const joins = ({ before, after }: Change): boolean => isMember(after) && !isMember(before);

/** The member whose log has the changes. Only a limited one has a reach. */
type Host = Pick<Site, 'id' | 'reach'>;

/** The peers that came with the host's own bootstrap or join are its cluster, and deleting them undoes nothing. */
const mayDeletePeers = (all: readonly Change[], host: Host): boolean =>
  host.reach === undefined && !all.some((one) => one.id === host.id && joins(one));

function undoPeer(change: Change, all: readonly Change[], host: Host): readonly string[] {
  const [was, is] = [change.before, change.after].map(isMember);
  if (is && !was) return mayDeletePeers(all, host) ? ['peers delete', shellWord(change.id)] : [];
  if (was && !is) return ['peers add', shellWord(String(change.before?.address))];
  // The old client networks would become those of the peer's new site.
  if (change.before?.site_id !== change.after?.site_id) return [];
  return is ? update(`peers update ${shellWord(change.id)}`, oldFlags(change, PEER_SETTINGS)) : [];
}

const undoCredential = ({ id, kind, after }: Change): readonly string[] =>
  kind === 'added' && !after?.revoked ? ['credentials revoke', shellWord(id)] : [];

function undoSite(change: Change): readonly string[] {
  const { id, kind } = change;
  if (kind !== 'changed') return kind === 'added' ? ['sites delete', shellWord(id)] : [];
  const flags = oldFlags(change, SITE_SETTINGS).map((one) =>
    one.replace(/^(--shared-address) ''$/, '$1 none'),
  );
  return update(`sites update ${shellWord(id)}`, flags);
}

function undoLayout({ before, after, fields }: Change): readonly string[] {
  if (before === null) return ['sites disconnect'];
  const isOld = (field: string) => after === null || fields.some((one) => one.field === field);
  const flags = Object.entries({
    hub_id: 'hub',
    standby_hub_id: 'standby-hub',
    branches_reach: 'branches-reach',
    direct_paths: 'direct-paths',
  })
    .filter(([field]) => isOld(field))
    .map(([field, name]) => flag(name, before[field] ?? (field === 'direct_paths' ? 'off' : 'none')));
  const pairsOf = (row: Change['after']) =>
    ((row?.links ?? []) as string[][]).map((pair) => pair.map(shellWord).join(' '));
  const [was, is] = [pairsOf(before), pairsOf(after)];
  const commands = [
    ...is.flatMap((pair) => (was.includes(pair) ? [] : `sites unlink ${pair}`)),
    ...(flags.length === 0 ? [] : [['sites connect', ...flags].join(' ')]),
    ...was.flatMap((pair) => (is.includes(pair) ? [] : `sites link ${pair}`)),
  ];
  return commands.length === 0 ? [] : [commands.join(' && arctic ')];
}

/** A rule never changes. */
function undoRule({ id, before }: Change): readonly string[] {
  if (before === null) return ['access delete', shellWord(id)];
  const flags = ['from', 'to', 'protocol', 'ports'].flatMap((name) =>
    before[name] ? flag(name, before[name]) : [],
  );
  const action = ACCESS_ACTIONS.find((one) => one === before.action) ?? 'deny';
  const { log_only, expires_at } = before;
  if (expires_at && Date.parse(String(expires_at)) <= Date.now()) return [];
  return [
    `access ${action}`,
    ...flags,
    ...(log_only ? ['--log-only'] : []),
    ...(expires_at ? [flag('expires', expires_at)] : []),
  ];
}

const UNDO: Readonly<Record<string, typeof undoPeer>> = {
  services: undoService,
  routes: undoRoute,
  peers: undoPeer,
  credentials: undoCredential,
  sites: undoSite,
  layout: undoLayout,
  access_rules: undoRule,
};

/**
 * Undefined where no command undoes the change, such as a revocation.
 * @param all the changes of the same difference
 */
export function undoCommand(change: Change, all: readonly Change[], host: Host): string | undefined {
  const words = UNDO[change.resource]?.(change, all, host) ?? [];
  return words.length === 0 ? undefined : ['arctic', ...words].join(' ');
}

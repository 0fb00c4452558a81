import { GATED_VERSION } from '../../events/release.ts';
import { FALLBACK_TEXTS } from '../../events/text/fallback-text.ts';
import { uplinksText } from '../../events/text/uplink-text.ts';
import { portsReason } from '../../src/health/closed-ports.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { ADDRESS_FORM, formatAddress } from '../../src/vocabulary/net/address.ts';
import { PEER_SETTINGS, type PeerSettings } from '../../src/vocabulary/peer-settings.ts';
import { roleText } from '../../src/vocabulary/text/role-text.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import type { Peer } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { peerId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import { rememberPeers } from '../config/known-peers.ts';
import type { Context } from '../context.ts';
import { mayChange } from '../effect/preview.ts';
import { usageFailure } from '../failure.ts';
import { show, showTime, textOf, yesNo } from '../fields.ts';
import { giveHint, issuerOf } from '../members/hint.ts';
import { untilJoined } from '../members/joining.ts';
import { servicesOf } from '../members/predecessors.ts';
import { idColumn } from '../output/id-column.ts';
import { type Column, fold } from '../output/output.ts';
import type { Style } from '../output/style.ts';
import { printable } from '../output/terminal.ts';
import { parseMember } from '../parse/address.ts';
import { ago } from '../parse/duration.ts';
import { invitationFault, looksLikeInvitation, parseJoin } from '../parse/invitation.ts';
import { askedHostText } from '../parse/named-host.ts';
import { roleFields } from '../parse/role-flags.ts';
import { flagValues, nothingToChange } from '../parse/setting-flags.ts';
import { mergeNotice } from '../text/merge-notice.ts';
import { pathTables } from '../text/paths.ts';
import { lineText, withServices } from '../text/peer-line.ts';
import { reachedColumn, reachedText } from '../text/reached.ts';
import { oldPeer, replacedText, revokedLine, succeed, warnOfKept } from './replace.ts';
import { noteVacantSites } from './sites.ts';

export const paintState = (state: string, style: Style): string => {
  if (state === 'active') return style.green(state);
  return state === 'pending' ? style.yellow(state) : style.red(state);
};

const columns = (rows: readonly Peer[], now: number): readonly Column<Peer>[] => [
  idColumn(rows),
  { title: 'NAME', value: (row) => show(row, 'name'), shrinkTo: 6 },
  { title: 'ADDRESS', value: (row) => show(row, 'address'), shrinkTo: 14 },
  { title: 'STATE', value: (row) => show(row, 'state'), paint: paintState },
  ...(rows.some(({ role }) => role === 'limited') ? [{ title: 'ROLE', value: (row: Peer) => row.role }] : []),
  ...reachedColumn(rows),
  {
    title: 'LAST SEEN',
    value: (row) => (row.is_local ? 'local' : ago(textOf(row, 'last_seen_at'), now)),
  },
  { title: 'VERSION', value: (row) => show(row, 'agent_version') },
];

function fieldsOf(row: Peer, thirds: readonly Peer[] = []): readonly (readonly [string, string])[] {
  const closed = portsReason(row.closed_ports ?? []);
  const at = row.dialed_at;
  const ip = at?.ip === undefined || at.ip === at.host ? '' : ` (${at.ip})`;
  const reached = reachedText(row, thirds);
  return [
    ['ID', show(row, 'id')],
    ['Name', show(row, 'name')],
    ['Address', show(row, 'address')],
    ...(row.inside_address ? [['Behind NAT', row.inside_address] as const] : []),
    ...(row.address_hints ? [['Hints', show(row, 'address_hints')] as const] : []),
    ['Endpoints', show(row, 'endpoints')],
    ...(row.uplinks?.length ? [['Uplinks', uplinksText(row)] as const] : []),
    ...(at
      ? [['Traffic', `${at.host}${ip}, carriers ${at.tproxy_port}, tunnel ${at.tunnel_port}`] as const]
      : []),
    ...(row.calls_back
      ? [['Links', 'opened by the peer, because this host cannot connect to it'] as const]
      : []),
    ...(row.fallbacks
      ? [['Fallback', row.fallbacks.map((one) => FALLBACK_TEXTS[one].short).join('; ')] as const]
      : []),
    ['State', show(row, 'state')],
    ...(reached === undefined ? [] : [['Reached', reached] as const]),
    ...(row.key_exchange === undefined ? [] : [['Key Exchange', row.key_exchange] as const]),
    ['Local', yesNo(row, 'is_local')],
    ['Role', roleText(row)],
    ...PEER_SETTINGS.flatMap(({ title, field }) =>
      title && field in row ? [[title, show(row, field)] as const] : [],
    ),
    ['Public Key', show(row, 'public_key')],
    ...(typeof row.reason === 'string' ? [['Reason', row.reason] as const] : []),
    ...(closed === null ? [] : [['Ports', closed] as const]),
    ['Last Seen', row.is_local ? 'local' : showTime(row, 'last_seen_at')],
    ...(row.certificate ? [['Certificate', show(row, 'certificate')] as const] : []),
    ['Created', showTime(row, 'created_at')],
    ['Version', show(row, 'agent_version')],
    ['Revision', show(row, 'version')],
  ];
}

export const list: Run = async (context, input) => {
  if (input.flag('local') && input.flag('remote'))
    throw usageFailure('--local and --remote exclude each other; give one of them.');
  const client = await context.client();
  const all = await client.list('/v1/peers', 'peers');
  await rememberPeers(context, client, all);
  const rows = all.filter((row) => {
    if (input.flag('local')) return row.is_local;
    return !input.flag('remote') || !row.is_local;
  });
  await context.output.table(rows, columns(rows, context.clock.now()), 'No peers.');
  for (const row of rows)
    if (typeof row.reason === 'string' && row.state !== 'active')
      context.terminal.note(printable(`${show(row, 'name')}: ${row.reason}`));
  return EXIT.success;
};

export const get: Run = async (context, input) => {
  const client = await context.client();
  const id = await peerId(input.arg(0), client);
  const row = await withServices(client, await client.get(`/v1/peers/${encodeURIComponent(id)}`));
  const thirds = row.reached_by === 'member' ? await client.list('/v1/peers', 'peers') : [];
  await context.output.either(
    row,
    () =>
      context.output.renderFields(fieldsOf(row, thirds)) + pathTables(row, context) + lineText(row, context),
  );
  return EXIT.success;
};

/** `HOST:PORT` as typed; a scheme and a trailing slash, as copied from a URL, are taken off. */
function readAddress(text: string): string {
  const address = parseMember(text);
  if (address === undefined) throw usageFailure(`'${text}' is not ${ADDRESS_FORM}.`);
  return formatAddress(address);
}

/** A credential may change peers without the right to list them. */
const visiblePeers = (client: Client) => client.list('/v1/peers', 'peers').catch(() => []);

/** A limited member may not change another peer, so it keeps the address as a hint. False: the asked host is no such member. */
async function keptAsHint(context: Context, client: Client, id: string, address: string): Promise<boolean> {
  const own = (await visiblePeers(client)).find(({ is_local }) => is_local);
  const answer = own?.role === 'limited' && own.id !== id && (await giveHint(client, id, address));
  if (!answer) return false;
  const { peer, fault } = answer;
  await context.output.fields(peer, fieldsOf(peer));
  const text =
    fault === null
      ? `Note: ${peer.name} has proved its key at ${address}, and ${own.name} uses that address now. ${own.name} is a limited member, so other hosts do not learn the address from it.`
      : `Warning: ${peer.name} has not proved its key at ${address}: ${fault}. ${own.name} keeps trying that address beside the others. If it is wrong, run the command again with the right one.`;
  context.terminal.note(fold(printable(text), context.output.width));
  return true;
}

export const add: Run = async (context, input) => {
  const join = parseJoin(input.arg(0));
  if (join === undefined && looksLikeInvitation(input.arg(0)))
    throw usageFailure(invitationFault(input.arg(0)));
  const address = join?.address ?? readAddress(input.arg(0));
  const name = input.text('name');
  const client = await context.client();
  const before = await visiblePeers(client);
  const issuer = join?.secret && issuerOf(join.secret, before);
  const mayBeHint = issuer && issuer.address !== address && !input.flag('dry-run');
  if (mayBeHint && (await keptAsHint(context, client, issuer.id, address))) return EXIT.success;
  const given = input.text('replace');
  const findOld = async () => (given === undefined ? undefined : oldPeer(client, given));
  // With an invitation the asked host is the new one, and learns of the old peer by joining.
  const isNewHere = join?.secret !== undefined;
  const old = isNewHere ? undefined : await findOld();
  const merge = input.flag('merge');
  const body = {
    address,
    name,
    invitation_secret: join?.secret,
    ...roleFields(input),
    ...(old && { replaces: old.id }),
    ...(merge && { merge }),
  };
  const preview = await client.post('/v1/peers/preview', { body });
  const notice = merge || !isNewHere ? mergeNotice(address, preview, merge) : undefined;
  const asks = context.terminal.canAsk && !input.flag('yes');
  if (notice !== undefined) context.terminal.note(notice);
  if (input.flag('dry-run')) {
    const replacing = old ? `, in place of ${old.name}` : '';
    await context.output.either(preview, () =>
      printable(`Dry run: would add ${address}${replacing}. Nothing was changed.\n`),
    );
    return EXIT.success;
  }
  if (notice !== undefined && merge && asks) await context.confirm('Merge the two clusters?');
  // A script approves nothing, and may add several hosts at once.
  const approved = merge && asks ? preview.digest : undefined;
  // The credential may lack the right to read services.
  const services = isNewHere ? [] : await briefServices(client).catch(() => []);
  let row = await client.post('/v1/peers', { body: { ...body, approved } });
  if (isNewHere) await untilJoined(context, client);
  // A guest of 1.11 names no credentials in its handshake, so the agent cannot void them, and the notice above was wrong.
  if (
    notice !== undefined &&
    !merge &&
    row.role !== 'limited' &&
    isOlder(row.agent_version ?? '', GATED_VERSION)
  )
    context.terminal.note(
      `Warning: ${row.name} runs ${row.agent_version}, so they were imported all the same. Check 'arctic credentials list'.`,
    );
  // The agent puts a gateway that was set up anew in the place of its former identity.
  const replaced =
    old ??
    before.findLast(
      (peer) =>
        !isNewHere &&
        row.site_id &&
        peer.site_id === row.site_id &&
        peer.address === address &&
        peer.id !== row.id,
    );
  if (replaced) {
    const moved = servicesOf(services, replaced);
    context.terminal.note(replacedText(context, { deleted: replaced.id, successor: row, services: moved }));
  }
  const done = replaced
    ? undefined
    : await succeed(context, client, row, { old: await findOld(), isNewHere, name, asks });
  if (done?.successor.id === row.id) row = done.successor;
  try {
    await rememberPeers(context, client, await client.list('/v1/peers', 'peers'));
  } catch {
    // The peer is added; the configuration learns of it with the next 'peers list'.
  }
  await context.output.fields(row, fieldsOf(row));
  return EXIT.success;
};

export const update: Run = async (context, input) => {
  const given: PeerSettings = flagValues(PEER_SETTINGS, input);
  if (Object.keys(given).length === 0) throw usageFailure(nothingToChange(PEER_SETTINGS));
  const { address, role } = given;
  const client = await context.client();
  const id = await peerId(input.arg(0), client);
  const body = {
    ...given,
    ...(address !== undefined && { address: readAddress(address) }),
    covers: input.list('covers'),
  };
  const mayBeHint = Object.keys(given).length === 1 && !input.flag('dry-run');
  if (body.address && mayBeHint && (await keptAsHint(context, client, id, body.address))) return EXIT.success;
  const change = { method: 'PUT', path: `/v1/peers/${encodeURIComponent(id)}`, body } as const;
  // Of the settings of a peer, only the networks of its site change routes.
  if ((input.flag('dry-run') || given.client_networks) && !(await mayChange(context, input, client, change)))
    return EXIT.success;
  if (given.forward_rules && Object.keys(given).length === 1) {
    const { is_local, role } = await client.get(change.path);
    // A full member writes this setting for a limited one.
    if (is_local && role === 'limited') await client.put('/v1/peers/self/forward-rules', { body: given });
  }
  const row = await client.put(change.path, change);
  if (role !== undefined) {
    // The role is set, also if this credential may not list the peers.
    const rows = await client.list('/v1/peers', 'peers').catch(() => undefined);
    if (rows !== undefined) await rememberPeers(context, client, rows);
  }
  if (role === 'limited')
    context.terminal.note(
      printable(
        `Note: credentials created on ${row.name} now work only on that host. If any other credential ` +
          `was stored or used on ${row.name}, revoke it. Then run 'arctic peers list' on each operator's ` +
          'machine, so that each CLI stops sending credentials to that host.',
      ),
    );
  await context.output.fields(row, fieldsOf(row));
  return EXIT.success;
};

export const remove: Run = async (context, input) => {
  const client = await context.client();
  const id = await peerId(input.arg(0), client);
  const label = id === input.arg(0) ? id : `${input.arg(0)} (${id})`;
  const question = `Remove peer ${label} from the cluster?`;
  const change = { method: 'DELETE', path: `/v1/peers/${encodeURIComponent(id)}`, question } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  const row = await client.delete(change.path);
  await context.output.either(row, () => `Peer ${label} removed.\n${revokedLine(row)}`);
  warnOfKept(context, row);
  await noteVacantSites(context, client);
  return EXIT.success;
};

export const removeSelf: Run = async (context, input) => {
  const client = await context.pinnedClient();
  const identity = await client.get('/v1/cluster/identity');
  const id = show(identity, 'peer_id');
  const question = `Take ${await askedHostText(client)} out of cluster ${show(identity, 'cluster_id')}?`;
  const change = { method: 'DELETE', path: '/v1/peers/self', question } as const;
  if (!(await mayChange(context, input, client, change))) return EXIT.success;
  await client.delete(change.path);
  await context.output.either({ left: id }, () => `Peer ${id} left the cluster.\n`);
  return EXIT.success;
};

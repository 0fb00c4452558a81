import { EXIT } from '../../src/vocabulary/errors.ts';
import type { ClusterStatus, ItemOf } from '../answers.ts';
import type { Run } from '../command.ts';
import { show, showTime, textOf } from '../fields.ts';
import { type Column, fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import { ago } from '../parse/duration.ts';
import { askedHostText } from '../parse/named-host.ts';
import { reachedColumn } from '../text/reached.ts';
import { paintState } from './peers.ts';

export const identity: Run = async (context) => {
  const client = await context.client();
  const row = await client.get('/v1/cluster/identity', { open: true });
  await context.output.fields(row, [
    ['Peer ID', show(row, 'peer_id')],
    ['Public Key', show(row, 'public_key')],
    ['License ID', show(row, 'license_id')],
    ['Cluster ID', show(row, 'cluster_id')],
    ['Version', show(row, 'version')],
  ]);
  return EXIT.success;
};

const columns = (
  rows: ClusterStatus['peers'],
  now: number,
): readonly Column<ItemOf<ClusterStatus['peers']>>[] => [
  { title: 'PEER', value: (row) => show(row, 'name'), shrinkTo: 8 },
  { title: 'STATE', value: (row) => show(row, 'state'), paint: paintState },
  ...reachedColumn(rows),
  {
    title: 'LAST SEEN',
    value: (row) => (row.is_local ? 'local' : ago(textOf(row, 'last_seen_at'), now)),
  },
  { title: 'LAG', value: (row) => show(row, 'lag'), align: 'right' },
  { title: 'LOG HEAD', value: (row) => show(row, 'log_head'), align: 'right' },
  { title: 'DIGEST', value: (row) => show(row, 'projection_digest').slice(0, 12) },
];

export const status: Run = async (context) => {
  const client = await context.client();
  const answer = await client.get('/v1/cluster/status');
  const peers = answer.peers;
  const conditions = answer.conditions;
  await context.output.either(answer, () =>
    [
      context.output.renderFields([
        ['Cluster ID', show(answer, 'cluster_id')],
        ['Customer ID', show(answer, 'customer_id')],
        ['License', show(answer, 'license_state')],
        ['Log Head', show(answer, 'log_head')],
        ['Digest', show(answer, 'projection_digest').slice(0, 12)],
        ['Lock', answer.lock ? `held by ${show(answer.lock, 'holder')}` : 'none'],
      ]),
      '\n',
      context.output.renderTable(peers, columns(peers, context.clock.now())),
      ...(conditions.length === 0
        ? []
        : [
            '\n',
            ...conditions.map(
              (row) =>
                `${fold(printable(`${show(row, 'severity')}: ${show(row, 'text')}`), context.output.width)}\n`,
            ),
            "'arctic doctor' suggests fixes.\n",
          ]),
    ].join(''),
  );
  return EXIT.success;
};

export const sync: Run = async (context) => {
  const client = await context.client();
  const answer = await client.post('/v1/cluster/sync', { body: {} });
  await context.output.either(
    answer,
    () => 'Sync triggered: a gossip round and a full pass of every reconciler.\n',
  );
  return EXIT.success;
};

export const lock: Run = async (context) => {
  const client = await context.client();
  const answer = await client.get('/v1/cluster/lock');
  const lease = answer.lock;
  await context.output.either(answer, () => {
    if (lease === null) return 'The cluster is not locked.\n';
    return context.output.renderFields([
      ['Holder', show(lease, 'holder')],
      ['Purpose', show(lease, 'purpose')],
      ['Expires', showTime(lease, 'expires_at')],
      ['Fence', show(lease, 'fence')],
      ['Peer', show(lease, 'peer_id')],
    ]);
  });
  return EXIT.success;
};

export const unlock: Run = async (context) => {
  const client = await context.client();
  const { lock: lease } = await client.get('/v1/cluster/lock');
  if (lease === null) {
    await context.output.either({ released: false }, () => 'The cluster is not locked.\n');
    return EXIT.success;
  }
  await context.confirm(`Break the cluster lock of ${show(lease, 'holder')} (${show(lease, 'purpose')})?`);
  await client.delete('/v1/cluster/lock');
  await context.output.either({ released: true }, () => 'The cluster lock was released.\n');
  return EXIT.success;
};

export const init: Run = async (context, input) => {
  const force = input.flag('force');
  const client = await context.client();
  if (force)
    await context.confirm(
      `Add a 'cluster.initialised' event to the log of ${await askedHostText(client)}? The cluster's ID, members, services and credentials do not change.`,
    );
  const answer = await client.post('/v1/cluster/init', { body: { force } });
  await context.output.either(answer, () =>
    answer.initialised === false
      ? `Cluster ${show(answer, 'cluster_id')} is already initialized. Nothing was changed.\n`
      : `Cluster ${show(answer, 'cluster_id')} initialized. The event was added to the log, and nothing else changed.\n`,
  );
  return EXIT.success;
};

export const resume: Run = async (context) => {
  const client = await context.pinnedClient();
  await context.confirm(
    `Allow changes on ${await askedHostText(client)} without waiting for the members that have not ` +
      'responded? If one of those members later returns with changes that are newer than the backup, ' +
      'the cluster has two conflicting histories, and you must discard one of them.',
  );
  const answer = await client.post('/v1/cluster/resume', { body: {} });
  await context.output.either(answer, () =>
    answer.resumed ? 'This host accepts changes again.\n' : 'This host is not waiting for a member.\n',
  );
  return EXIT.success;
};

import { EXIT } from '../../src/vocabulary/errors.ts';
import type { License } from '../answers.ts';
import { Unreachable } from '../client/exchange.ts';
import { meetAgent } from '../client/stranger.ts';
import type { Run } from '../command.ts';
import { Failure, Refusal } from '../failure.ts';
import { show, showTime, textOf } from '../fields.ts';
import { readLicenseFile } from './bootstrap.ts';

/** `2027-01-01 00:00:00 UTC (in 40 days)`. */
function expiry(row: License, now: number): string {
  const time = Date.parse(textOf(row, 'expires_at') ?? '');
  if (Number.isNaN(time)) return show(row, 'expires_at');
  const days = Math.floor(Math.abs(time - now) / 86_400_000);
  const distance = `${days} day${days === 1 ? '' : 's'}`;
  return `${showTime(row, 'expires_at')} (${time > now ? `in ${distance}` : `${distance} ago`})`;
}

/** `10 (3 in use)`. */
const cap = (row: License, limit: keyof License, used: keyof License): string =>
  row[used] === undefined ? show(row, limit) : `${show(row, limit)} (${show(row, used)} in use)`;

/** `1 allowed, 3 members: the last 2 are set aside`. */
function nodes(row: License): string {
  const beyond = row.nodes - row.max_nodes;
  return beyond > 0
    ? `${show(row, 'max_nodes')} allowed, ${show(row, 'nodes')} members: the last ${beyond === 1 ? 'is' : `${beyond} are`} over the limit`
    : cap(row, 'max_nodes', 'nodes');
}

/** `grace (until 2027-01-15 00:00:00 UTC)`; a valid license needs no such note. */
function stateText(row: License): string {
  const state = show(row, 'state');
  return state === 'valid' || show(row, 'state_changes_at') === '-'
    ? state
    : `${state} (until ${showTime(row, 'state_changes_at')})`;
}

const fieldsOf = (row: License, now: number): (readonly [string, string])[] => [
  ['License ID', show(row, 'license_id')],
  ['Customer ID', show(row, 'customer_id')],
  ['State', stateText(row)],
  ['Issued', showTime(row, 'issued_at')],
  ['Expires', expiry(row, now)],
  ['Max Nodes', nodes(row)],
  ['Max Services', cap(row, 'max_services', 'services')],
  ['Features', show(row, 'features')],
];

export const status: Run = async (context, input) => {
  const client = await context.client();
  try {
    const row = await client.get('/v1/license');
    await context.output.fields(row, fieldsOf(row, context.clock.now()));
    return EXIT.success;
  } catch (error) {
    // An agent of another cluster, or a limited member: what anyone may know is enough to compare licenses.
    const known = client.cluster();
    if (!(error instanceof Failure) || (known !== undefined && context.url === undefined)) throw error;
    const { cause } = error;
    const unverified = cause instanceof Unreachable && cause.distrusted && !cause.changed;
    if (!unverified && !(error instanceof Refusal && error.status === 401)) throw error;
    const base = unverified ? cause.base : client.endpoint().base;
    const row = unverified
      ? (await meetAgent(context, input, base)).identity
      : await client.get('/v1/cluster/identity', { open: true });
    // The configuration may still list a host that was bootstrapped again.
    if (!unverified && row.cluster_id === known?.cluster_id) throw error;
    await context.output.fields({ license_id: row.license_id, cluster_id: row.cluster_id }, [
      ['License ID', show(row, 'license_id')],
      ['Cluster ID', show(row, 'cluster_id')],
    ]);
    context.terminal.note(
      `Note: the configuration has no credentials for ${base}, so only the agent's public information is shown.${unverified ? ' Its certificate was not verified.' : ''}`,
    );
    return EXIT.success;
  }
};

export const install: Run = async (context, input) => {
  const license = await readLicenseFile(context, input.arg(0));
  const client = await context.client();
  const put = (query: { readonly set_aside?: boolean }) =>
    client.put('/v1/license', { body: license, query });
  // An agent takes no license that was issued before the one in force, so this cannot be taken back.
  const before = await client.call('GET', '/v1/license', { accept: [404] });
  const [ends, endsNow] = [textOf(license, 'expires_at'), before.status === 200 && before.body.expires_at];
  if (ends && endsNow && Date.parse(ends) < Date.parse(endsNow))
    await context.confirm(
      `The new license expires on ${ends.slice(0, 10)}, which is earlier than the current license ` +
        `(${endsNow.slice(0, 10)}). You cannot switch back after you install the new one. Install the ` +
        'new license?',
    );
  const row = await put({}).catch(async (error: unknown) => {
    if (!(error instanceof Refusal) || error.code !== 'NODE_LIMIT_EXCEEDED') throw error;
    await context.confirm(`${error.message} Install it anyway?`);
    return put({ set_aside: true });
  });
  await context.output.fields(row, fieldsOf(row, context.clock.now()));
  return EXIT.success;
};

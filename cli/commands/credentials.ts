import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Answer, ItemOf } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { credentialId, peerNames } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import type { Credentials } from '../compose/credentials-file.ts';
import type { Config } from '../config/config.ts';
import { proveWritable } from '../config/config-file.ts';
import { saveOrPrint } from '../config/new-secret.ts';
import type { Context } from '../context.ts';
import { configurationFailure } from '../failure.ts';
import { show, showTime, textOf } from '../fields.ts';
import type { Column } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import { ago } from '../parse/duration.ts';
import { loginLine } from '../text/login-line.ts';

type Credential = ItemOf<Answer<'GET /v1/credentials'>['credentials']>;

const columns = (now: number): readonly Column<Credential>[] => [
  { title: 'CLIENT ID', value: (row) => show(row, 'client_id') },
  { title: 'NAME', value: (row) => show(row, 'name'), shrinkTo: 16 },
  { title: 'SCOPES', value: (row) => show(row, 'scopes'), shrinkTo: 12 },
  { title: 'CREATED', value: (row) => ago(textOf(row, 'created_at'), now), dispensable: 1 },
  // Each host records only its own requests, and a restore forgets some: "never" would be a guess.
  { title: 'LAST USED HERE', value: (row) => (row.last_used_at ? ago(row.last_used_at, now) : 'no record') },
];

const siteColumn = (names: ReadonlyMap<string, string>): Column<Credential> => ({
  title: 'ONLY ON',
  value: ({ site }) => (site ? (names.get(site) ?? site) : '-'),
  shrinkTo: 10,
});

export const list: Run = async (context) => {
  const client = await context.client();
  const rows = await client.list('/v1/credentials', 'credentials');
  const bound = context.output.format === 'table' && rows.some((row) => row.site);
  const all = [...columns(context.clock.now()), ...(bound ? [siteColumn(await peerNames(client))] : [])];
  await context.output.table(rows, all, 'No credentials.');
  return EXIT.success;
};

export const token: Run = async (context, input) => {
  const scopes = input.list('scopes');
  const issued = await (await context.client()).issueToken(scopes?.length ? scopes : ['cluster.sync']);
  await context.output.either(issued, () => `${printable(issued.access_token)}\n`);
  return EXIT.success;
};

async function useFromNowOn(context: Context, client: Client, credentials: Credentials): Promise<void> {
  const [{ readState }, { rememberCluster }] = await Promise.all([
    import('../compose/cluster-state.ts'),
    import('../compose/save.ts'),
  ]);
  const { members } = readState(await client.list('/v1/peers', 'peers'), []);
  await rememberCluster(context, client, members, { credentials, save: true, base: client.endpoint().base });
}

export const create: Run = async (context, input) => {
  const client = await context.client();
  const scopes = input.list('scopes');
  const update = input.flag('update-config');
  if (update) await proveWritable(context.configPath);
  const row = await client.post('/v1/credentials', { body: { name: input.text('name'), scopes } });
  if (update) {
    const made = { client_id: show(row, 'client_id'), client_secret: show(row, 'client_secret') };
    await saveOrPrint(context, made, () => useFromNowOn(context, client, made));
    const { client_secret: _secret, ...shown } = row;
    await context.output.fields(shown, [
      ['Client ID', show(row, 'client_id')],
      ['Name', show(row, 'name')],
      ['Scopes', show(row, 'scopes')],
    ]);
    context.terminal.note(
      `The credential is saved in ${context.configPath}. Commands now use its cluster by default.`,
    );
    return EXIT.success;
  }
  await context.output.fields(row, [
    ['Client ID', show(row, 'client_id')],
    ['Client Secret', show(row, 'client_secret')],
    ['Name', show(row, 'name')],
    ['Scopes', show(row, 'scopes')],
  ]);
  context.terminal.note('The secret is shown only once; Arctic stores only its hash.');
  context.terminal.note(
    `To use it on another machine, run there:\n  ${printable(await loginLine(client, row.client_id))}`,
  );
  return EXIT.success;
};

export const rename: Run = async (context, input) => {
  const client = await context.client();
  const id = await credentialId(input.arg(0), client);
  const row = await client.put(`/v1/credentials/${encodeURIComponent(id)}`, { body: { name: input.arg(1) } });
  await context.output.either(row, () => `Credential ${id} is now named ${row.name}.\n`);
  return EXIT.success;
};

export const revoke: Run = async (context, input) => {
  const client = await context.client();
  const id = await credentialId(input.arg(0), client);
  await context.confirm(`Revoke credential ${input.arg(0)}? Its users lose access immediately.`);
  await client.delete(`/v1/credentials/${encodeURIComponent(id)}`);
  await context.output.either({ revoked: id }, () => `Credential ${input.arg(0)} revoked.\n`);
  return EXIT.success;
};

/** @param known the entries of this client as they were before the rotation */
function withRotated(config: Config, rotated: Credentials, known: readonly Credentials[]): Config {
  const entries = Object.entries(config.clusters).filter(
    ([, one]) =>
      one.client_id === rotated.client_id && known.some((was) => was.client_secret === one.client_secret),
  );
  // The other command's secret may be the newer one.
  if (entries.length === 0)
    throw configurationFailure('another command saved a different secret while this command was running.');
  const updated = entries.map(([id, cluster]) => [id, { ...cluster, ...rotated }] as const);
  return { ...config, clusters: { ...config.clusters, ...Object.fromEntries(updated) } };
}

export const rotate: Run = async (context, input) => {
  const client = await context.client();
  const update = input.flag('update-config');
  if (update) {
    if (Object.keys((await context.config()).clusters).length === 0)
      throw configurationFailure(
        `cannot save the new secret, because ${context.configPath} has no saved login for this cluster.`,
      );
    await proveWritable(context.configPath);
  }
  const row = await client.post('/v1/cluster/credentials/rotate', { body: {} });
  const clientId = show(row, 'client_id');
  const secret = textOf(row, 'client_secret');
  if (update && secret !== undefined) {
    const known = Object.values((await context.config()).clusters).filter(
      (one) => one.client_id === clientId,
    );
    if (known.length > 0) {
      const rotated = { client_id: clientId, client_secret: secret };
      await saveOrPrint(context, rotated, () =>
        context.changeConfig((config) => withRotated(config, rotated, known)),
      );
      const { client_secret: _secret, ...shown } = row;
      await context.output.fields(shown, [
        ['Client ID', clientId],
        ['Old Secret Until', showTime(row, 'previous_secret_valid_until')],
      ]);
      context.terminal.note(`The new secret is saved in ${context.configPath}.`);
      return EXIT.success;
    }
    context.terminal.note(
      `Warning: ${context.configPath} does not contain the credential ${clientId}, so the new secret is printed and not saved.`,
    );
  }
  await context.output.fields(row, [
    ['Client ID', clientId],
    ['Client Secret', show(row, 'client_secret')],
    ['Old Secret Until', showTime(row, 'previous_secret_valid_until')],
  ]);
  context.terminal.note('The secret is shown only once; Arctic stores only its hash.');
  return EXIT.success;
};

import { EXIT } from '../../src/vocabulary/errors.ts';
import { secured } from '../../src/vocabulary/net/endpoint.ts';
import type { Client } from '../client/client.ts';
import { meetAgent, type Stranger } from '../client/stranger.ts';
import { clusterOfIdentity, normaliseUrl, protectedUrl } from '../client/target.ts';
import { faultText, parseFingerprint } from '../client/trust.ts';
import type { Run } from '../command.ts';
import { type Credentials, readCredentials } from '../compose/credentials-file.ts';
import { clusterEntry, withCluster } from '../compose/save.ts';
import type { Config, ConfigCluster } from '../config/config.ts';
import { exposure } from '../config/config-file.ts';
import { rememberPeers } from '../config/known-peers.ts';
import type { Context } from '../context.ts';
import { Failure, Refusal, systemReason, usageFailure } from '../failure.ts';
import { readBounded } from '../files/bounded-read.ts';
import { fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from '../parse/input.ts';

/** By scope, a command that the credential may run. */
const FIRST_COMMANDS = [
  ['admin', 'status'],
  ['peers.read', 'status'],
  ['services.read', 'services list'],
  ['history.read', 'status'],
  ['audit.read', 'audit export --all --file audit.tar.gz'],
  ['credentials.read', 'credentials list'],
] as const;

const firstCommand = (scopes: readonly string[]): string =>
  FIRST_COMMANDS.find(([scope]) => scopes.includes(scope))?.[1] ?? 'license status';

const cancelled = () => new Failure(EXIT.general, 'cancelled; no secret was sent, and nothing was saved.');

/** The fingerprint to pin, if the certificate needs one. @throws Failure unless the user accepts the connection */
async function accept(
  context: Context,
  { base, shown }: Stranger,
  given: string | undefined,
): Promise<string | undefined> {
  const { terminal, output } = context;
  const say = (text: string) => terminal.note(fold(text, output.width, ''));
  if (shown === undefined) return undefined;
  const { fingerprint, fault } = shown;
  if (given !== undefined && given !== fingerprint)
    throw new Failure(
      EXIT.connection,
      `the certificate of ${base} has the fingerprint ${fingerprint}, not the one given. No secret was sent. ` +
        "Check the address, and read the fingerprint on the agent's host: arctic peers get NAME",
    );
  // The next shell may lack that variable.
  if (fault === undefined) return context.env['NODE_EXTRA_CA_CERTS'] ? fingerprint : undefined;
  const clusters = Object.values((await context.config()).clusters);
  const pins = clusters.flatMap(({ certificates }) => certificates?.[base] ?? []);
  if (given !== undefined || pins.includes(fingerprint)) return fingerprint;
  if (pins.length > 0) say(`Warning: the certificate of ${base} has changed since the last login.`);
  say(`The certificate of ${base} ${faultText(fault)}. Its SHA-256 fingerprint:`);
  // Two halves fit 80 columns.
  terminal.note(`  ${fingerprint.slice(0, 48)}\n  ${fingerprint.slice(48)}`);
  say("Compare this fingerprint with the output of 'arctic peers get NAME' on the agent's host.");
  if (!terminal.canAsk)
    throw usageFailure(
      'there is no terminal for confirming the certificate; give its fingerprint with --fingerprint.',
    );
  if (!/^y(es)?$/i.test((await terminal.ask('Trust this certificate? [y/N] '))?.trim() ?? ''))
    throw cancelled();
  return fingerprint;
}

async function readSecret({ terminal }: Context, file: string | undefined): Promise<string> {
  if (file === undefined && terminal.canAsk) {
    const typed = await terminal.ask('Client secret (not shown): ', { hidden: true });
    if (typed === undefined) throw cancelled();
    return typed;
  }
  try {
    if (file === undefined) return await terminal.readAll();
    const text = readBounded(file).toString();
    const exposed = exposure(file);
    if (exposed !== undefined) terminal.note(`Warning: ${exposed}`);
    return text;
  } catch (error) {
    // The name is not shown: it may be the secret itself.
    throw usageFailure(
      `cannot read the secret from ${file === undefined ? 'stdin' : '--secret-file'}: ${systemReason(error)}.`,
    );
  }
}

/** @param saved the credential that the configuration has for this cluster */
async function readCredential(
  context: Context,
  input: Input,
  saved: Credentials | undefined,
): Promise<Credentials> {
  const { terminal } = context;
  const [file, secretFile] = [input.text('credentials-file'), input.text('secret-file')];
  let id = input.text('client-id');
  if (file !== undefined) {
    const read = readCredentials(file, terminal.note);
    if (read === undefined) throw usageFailure(`the credentials file ${file} does not exist.`);
    return read;
  }
  if (id === undefined && secretFile === undefined && saved !== undefined) return saved;
  if (id === undefined && !terminal.canAsk)
    throw usageFailure(
      "give --client-id or --credentials-file. To get a credential, run 'arctic credentials create' on a member.",
    );
  if (id === undefined)
    terminal.note("To get a credential, run 'arctic credentials create --name NAME' on a member.");
  id ??= await terminal.ask('Client ID: ');
  if (id === undefined) throw cancelled();
  const client_id = id.trim();
  if (!/^cli_\w+$/.test(client_id))
    throw usageFailure(
      "a client ID begins with 'cli_'. To see the client IDs, run 'arctic credentials list'.",
    );
  const client_secret = (await readSecret(context, secretFile)).trim();
  if (client_secret === '')
    throw usageFailure(
      'the secret is empty. Type it at the prompt, or give it on stdin or with --secret-file.',
    );
  return { client_id, client_secret };
}

/** Gets a new token, which proves the secret. Returns the customer, where the credential may read the license. */
async function check(client: Client, clientId: string): Promise<string> {
  try {
    const { body } = await client.call('GET', '/v1/license', { newToken: true, accept: [403] });
    return body.customer_id ?? '';
  } catch (error) {
    if (!(error instanceof Refusal) || error.status !== 401) throw error;
    throw new Refusal(
      error.status,
      error.code,
      `${client.endpoint().base} refused the credential ${printable(clientId)}: the ID or the secret is wrong, or it was revoked. ` +
        "Nothing was saved. To get a new credential and its login command, run 'arctic credentials create' on a member.",
    );
  }
}

/** Puts the login into the cluster's entry. Its URL is asked first, and has one pin in the whole file. */
function withLogin(config: Config, login: ConfigCluster, base: string): Config {
  const withoutPin = ({ certificates = {} }: ConfigCluster) =>
    Object.fromEntries(Object.entries(certificates).filter(([url]) => url !== base));
  const clusters = Object.entries(config.clusters).map(
    ([id, one]) =>
      [id, one.certificates === undefined ? one : { ...one, certificates: withoutPin(one) }] as const,
  );
  const old = clusterOfIdentity(config, { cluster_id: login.cluster_id, peer_id: login.default_peer });
  const oldKey = Object.keys(config.clusters).find((id) => config.clusters[id] === old);
  const before = old?.peers.find(({ peer_id }) => peer_id === login.default_peer);
  const others = before?.endpoints.filter((one) => secured(one) !== secured(base)) ?? [];
  const entry: ConfigCluster = {
    ...login,
    name: old?.name ?? login.name,
    peers: [
      ...login.peers.map((peer) => ({ ...peer, endpoints: [base, ...others] })),
      ...(old?.peers.filter((peer) => peer !== before) ?? []),
    ],
    certificates: { ...(old && withoutPin(old)), ...login.certificates },
  };
  return withCluster(
    {
      ...config,
      clusters: Object.fromEntries(clusters.filter(([id]) => id !== oldKey || id === login.cluster_id)),
    },
    entry,
    true,
  );
}

export const login: Run = async (context, input) => {
  if (
    input.text('credentials-file') !== undefined &&
    (input.text('client-id') ?? input.text('secret-file')) !== undefined
  )
    throw usageFailure(
      '--credentials-file already supplies the ID and the secret, so leave out --client-id and --secret-file.',
    );
  const url = normaliseUrl(input.arg(0), 'URL');
  const typed = input.text('fingerprint');
  const given = typed === undefined ? undefined : parseFingerprint(typed);
  if (typed !== undefined && given === undefined)
    throw usageFailure(
      '--fingerprint must be a SHA-256 fingerprint: 64 hexadecimal digits, with or without colons.',
    );

  const agent = await meetAgent(context, input, given === undefined ? protectedUrl(url) : secured(url));
  const { base, identity } = agent;
  const pin = await accept(context, agent, given);
  const saved = clusterOfIdentity(await context.config(), identity);
  const credential = await readCredential(context, input, saved);
  const entryOf = (name: string, customerId: string): ConfigCluster => ({
    ...clusterEntry(
      { clusterId: identity.cluster_id, customerId, name },
      credential,
      [{ peerId: identity.peer_id, name, endpoints: [base] }],
      identity.peer_id,
    ),
    certificates: pin === undefined ? {} : { [base]: pin },
  });
  const { hostname } = new URL(base);
  const client = await context.clientAs(entryOf(hostname, ''));
  const customerId = await check(client, credential.client_id);
  // Without the scope peers.read, the laptop knows this one agent.
  const peers = await client.list('/v1/peers', 'peers').catch((error: unknown) => {
    if (error instanceof Refusal) return [];
    throw error;
  });
  const entry = entryOf(peers.find(({ is_local }) => is_local)?.name ?? hostname, customerId);
  await context.changeConfig((config) => withLogin(config, entry, base));
  if (peers.length > 0) await rememberPeers(context, client, peers);

  const { cluster_id, client_id, name } = entry;
  await context.output.either(
    { url: base, cluster_id, client_id, fingerprint: pin ?? null },
    () => `${printable(`Logged in to ${name} (${base}) as ${client_id}.`)}\n`,
  );
  if (saved !== undefined && saved.client_id !== client_id)
    context.terminal.note(
      `This login replaces the credential ${saved.client_id} on this machine. The old credential has not been revoked.`,
    );
  context.terminal.note(`Saved in ${context.configPath}.\nNext: arctic ${firstCommand(client.scopes())}`);
  return EXIT.success;
};

import { dirname, resolve } from 'node:path';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { License } from '../answers.ts';
import { createExchange } from '../client/exchange.ts';
import { readLicenseFile } from '../commands/bootstrap.ts';
import type { Context } from '../context.ts';
import { configurationFailure, connectionFailure, Failure } from '../failure.ts';
import { type Row, show } from '../fields.ts';
import { parseTimeout } from '../parse/duration.ts';
import type { Input } from '../parse/input.ts';
import { unexpired } from './access/spec.ts';
import { withAuthors } from './authors.ts';
import { type ClusterState, EMPTY_STATE } from './cluster-state.ts';
import { type Asked, askAll, type Contacts, createContacts } from './contact.ts';
import { type Coordinator, findCoordinator, reasons } from './coordinator.ts';
import { type Credentials, readCredentials } from './credentials-file.ts';
import { withMembers, withoutFormerAddresses } from './intent.ts';
import { loadSpec } from './load.ts';
import { noteDirectIpv6, noteLocalNetworks } from './local-notes.ts';
import type { Contact, Plan } from './plan.ts';
import { withEffect } from './plan-effect.ts';
import { planChanges } from './planner.ts';
import { readCluster } from './run.ts';
import { sitesNamedBy } from './sites/spec.ts';
import type { ClusterSpec } from './spec.ts';
import { peersOf } from './spec.ts';

/** A file held against its cluster. */
export interface Prepared {
  readonly path: string;
  readonly spec: ClusterSpec;
  readonly plan: Plan;
  readonly replan: (state: ClusterState) => Plan;
  readonly state: ClusterState;
  readonly coordinator: Coordinator;
  readonly credentials: Credentials | undefined;
  readonly asked: ReadonlyMap<string, Asked>;
  readonly contacts: Contacts;
  /** New peers of the file that cannot be brought in, with the reason. */
  readonly unreachable: readonly string[];
  /** The license document, read when first asked for. */
  readonly license: () => Promise<Row>;
  close(): Promise<void>;
}

/** A peer that is asked who it is answers at once, or is far from well. */
const ASK_MS = 5_000;

/** What speaks to agents before there is a cluster to speak for. */
export function openContacts(context: Context, input: Input) {
  const given = input.text('timeout');
  const timeoutMs = given === undefined ? ASK_MS : parseTimeout(given, '--timeout');
  const exchange = createExchange(
    { timeoutMs, debug: input.flag('debug'), trace: input.flag('trace'), trust: context.trust },
    { terminal: context.terminal, clock: context.clock },
  );
  return { contacts: createContacts(exchange, context.version), close: () => exchange.close() };
}

/** Whether the command line or the environment brings its own proof of who asks. */
const hasAuthority = (context: Context, input: Input): boolean =>
  ['token', 'recovery-token', 'recovery-token-file'].some((name) => input.text(name) !== undefined) ||
  Boolean(context.env['ARCTIC_TOKEN']) ||
  Boolean(context.env['ARCTIC_RECOVERY_TOKEN']);

export const credentialsOf = (context: Context, input: Input): Credentials | undefined => {
  const path = input.text('credentials-file');
  return path === undefined ? undefined : readCredentials(path, (text) => context.terminal.note(text));
};

/**
 * Reads the file, asks its peers, finds the cluster and compares. Changes nothing.
 * @param licenseFile instead of the file's own
 */
export async function prepare(
  context: Context,
  input: Input,
  licenseFile?: string | undefined,
): Promise<Prepared> {
  const { path, spec: written } = await loadSpec(context, input);
  const credentials = credentialsOf(context, input);
  const { contacts, close } = openContacts(context, input);
  try {
    context.terminal.status(`asking ${written.peers.length} peers ...`);
    const [asked, given] = await Promise.all([
      askAll(contacts, written.peers),
      context.url === undefined ? undefined : contacts.askUrl(context.url),
    ]);
    context.terminal.status('');
    const coordinator = await findCoordinator(context, {
      peers: written.peers,
      asked,
      given,
      credentials,
      explicitAuthority: hasAuthority(context, input),
    });
    const client = coordinator.kind === 'member' ? coordinator.client : undefined;
    const state = client ? await readCluster(client) : EMPTY_STATE;
    const meant = client ? await withoutFormerAddresses(client, written, state) : written;
    const { spec, warnings } = withMembers(meant, state);
    const ignore = input.flag('ignore-unreachable');
    const known = new Map<string, Contact>([...asked].map(([name, { contact }]) => [name, contact]));
    if (coordinator.kind === 'bare') known.set(coordinator.peer.name, { kind: 'bare' });
    const whole = planOf(spec, state, known, input.flag('prune'), written, context.clock.now());
    const missing = new Set(
      whole.changes.flatMap((change) =>
        change.kind === 'peer' && change.action === 'add' && change.contact.kind === 'unreachable'
          ? [change.name]
          : [],
      ),
    );
    const reduced = ignore && missing.size > 0 ? without(spec, missing) : spec;
    const replan = (now: ClusterState, approved?: Plan) =>
      planOf(reduced, now, known, input.flag('prune'), written, context.clock.now(), approved);
    const plan = await withEffect(
      client,
      state,
      reduced === spec ? whole : replan(state),
      context.clock.now(),
    );
    if (coordinator.kind === 'member')
      await noteLocalNetworks(context, coordinator.client, plan, state.members);
    noteDirectIpv6(context, plan, spec.services);
    const left = spec.services.length - reduced.services.length;
    const file = licenseFile ?? (spec.license && resolve(dirname(path), spec.license));
    let license: Promise<Row> | undefined;
    return {
      path,
      spec: reduced,
      plan: {
        ...(coordinator.kind === 'member' ? await withAuthors(coordinator.client, plan) : plan),
        warnings: [
          ...(missing.size > 0 && ignore
            ? [
                `${reasons(
                  spec.peers.filter(({ name }) => missing.has(name)),
                  asked,
                )}: left out` +
                  (left > 0 ? `, with ${left} service${left === 1 ? '' : 's'} to or from there` : ''),
              ]
            : []),
          ...warnings,
          ...plan.warnings,
        ],
      },
      replan: (now) => replan(now, plan),
      state,
      coordinator,
      credentials,
      asked,
      contacts,
      unreachable: ignore
        ? []
        : spec.peers.flatMap((peer) =>
            missing.has(peer.name) ? reasons([peer], asked) || `'${peer.name}'` : [],
          ),
      license() {
        if (file === undefined)
          throw configurationFailure(
            `some peers must be bootstrapped, but no license is given: set 'license:' in ${path} or use --license-file.`,
          );
        license ??= readLicenseFile(context, file);
        return license;
      },
      close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

/** The file without some peers, the sites that have no other gateway, and the services that need either. */
function without(spec: ClusterSpec, names: ReadonlySet<string>): ClusterSpec {
  const lost = spec.sites?.filter(
    ({ gateways }) => gateways.length > 0 && gateways.every((one) => names.has(one)),
  );
  // Without their hub the other sites would be disconnected, so none is changed.
  const lacksHub = lost?.some(({ hub }) => hub);
  const absent = new Set((lacksHub ? spec.sites : lost)?.map(({ name }) => name));
  const sites = spec.sites
    ?.filter(({ name }) => !absent.has(name))
    .map((site) => ({ ...site, gateways: site.gateways.filter((one) => !names.has(one)) }));
  return {
    ...spec,
    peers: spec.peers.filter(({ name }) => !names.has(name)),
    sites: lacksHub ? undefined : sites,
    services: spec.services.filter(
      (service) =>
        !peersOf(service).some((name) => names.has(name)) &&
        !service.routes.flatMap(sitesNamedBy).some((name) => absent.has(name)),
    ),
  };
}

/** Listing two peers confirms their overlap. A site needs the key, and the agent wants the names of both sides. */
const coversOf = ({ peers, sites }: ClusterSpec, siteNames: ReadonlySet<string>): readonly string[] => [
  ...new Set([
    ...peers
      .filter((peer) => sites === undefined || peer.client_networks)
      .map(({ name }) => name)
      // A gateway often has the name of its site.
      .filter((name) => !siteNames.has(name)),
    ...(sites ?? []).flatMap(({ name, covers = [] }) => (covers.length === 0 ? [] : [name, ...covers])),
  ]),
];

/** @param approved a plan a person has agreed to; nothing else may be removed than what it removes or renames */
function planOf(
  spec: ClusterSpec,
  state: ClusterState,
  contacts: ReadonlyMap<string, Contact>,
  prune: boolean,
  whole: ClusterSpec,
  time: number,
  approved?: Plan,
): Plan {
  const written = new Set(whole.services.map(({ name }) => name));
  const sites = new Set(whole.sites?.map(({ name }) => name));
  const agreed = new Set(
    approved?.changes.flatMap((change) => {
      if (change.kind === 'site') return change.before?.id ?? [];
      if (change.kind === 'access') return change.before?.key ?? [];
      if (change.kind === 'peer' || change.action === 'add') return [];
      return [change.action === 'remove' ? change.service.id : change.before.id];
    }),
  );
  const mayPrune = (id: string) => prune && (approved === undefined || agreed.has(id));
  const plan = planChanges({
    sites: spec.sites,
    // An allow rule that was narrowed in the file must not stay beside the new one.
    access: spec.access && {
      rules: unexpired(spec.access, time),
      // A rule with an end is somebody's temporary exception, and goes by itself.
      removable: ({ key, action, expires_at }) =>
        expires_at === undefined && (action === 'allow' || mayPrune(key)),
      optionalSites: whole.sites?.map(({ name }) => name),
    },
    peers: spec.peers,
    services: spec.services,
    state,
    contacts,
    // What the file names is wanted, also where its peer is left out this time.
    removable: ({ id, name }) => mayPrune(id) && !written.has(name),
    removableSite: ({ id, name }) => mayPrune(id) && !sites.has(name),
  });
  return { ...plan, covers: coversOf(whole, new Set(plan.sites?.after.map(({ name }) => name))) };
}

/**
 * What would end an apply in the middle, found before it begins: peers that do not answer, a license that does not exist or
 * allows too little. @throws Failure
 */
export async function checkFeasible(prepared: Prepared): Promise<void> {
  const { plan, unreachable, coordinator, state } = prepared;
  if (unreachable.length > 0)
    throw connectionFailure(
      `nothing was changed, because not every peer can be reached: ${unreachable.join('; ')}. ` +
        'To continue without those peers, add --ignore-unreachable.',
    );
  const added = plan.changes.filter(({ kind, action }) => kind === 'peer' && action === 'add').length;
  const more = plan.changes.filter(
    (one) => one.kind === 'service' && one.action === 'add' && !one.service.isConnection,
  ).length;
  const fewer = plan.changes.filter(({ kind, action }) => kind === 'service' && action === 'remove').length;
  const bootstraps = plan.changes.some(
    (change) => change.kind === 'peer' && change.action === 'add' && change.contact.kind === 'bare',
  );
  const offered = bootstraps ? await prepared.license() : undefined;
  if (added + more === 0) return;
  const license =
    coordinator.kind === 'member' ? await coordinator.client.get('/v1/license') : (offered ?? {});
  requireRoom(license, 'max_nodes', state.members.length + added, 'peers');
  requireRoom(
    license,
    'max_services',
    state.services.filter(({ connects }) => !connects).length + more - fewer,
    'services',
  );
}

function requireRoom(license: Row, cap: keyof License, wanted: number, what: string): void {
  const most = license[cap];
  if (typeof most !== 'number' || wanted <= most) return;
  throw new Failure(
    EXIT.general,
    `nothing was changed: the cluster would have ${wanted} ${what}, and license ${show(license, 'license_id')} allows ${most}.`,
  );
}

import { join } from 'node:path';
import type { PeerRow, ServiceRow } from '../compose/cluster-state.ts';
import { currentMembers, readState } from '../compose/cluster-state.ts';
import { renderFile } from '../compose/export.ts';
import { shellWord } from '../shell-word.ts';
import { type TlsAnswer, tlsFiles } from './certificate.ts';

/** What setup was told. Written to the state file after every answer, without the invitation. */
export interface Answers {
  readonly license?: LicenseAnswer;
  readonly name?: string;
  readonly parent?: string;
  readonly tls?: TlsAnswer | null;
  /** HOST:PORT of a member; null: this is the first peer. */
  readonly join?: string | null;
  /** The secret of that member's invitation. */
  readonly invitation?: string | undefined;
  /** The new cluster requires invitations. */
  readonly closed?: boolean;
  /** The plan was agreed to. */
  readonly agreed?: true;
  /** Null: no service. */
  readonly service?: ServiceAnswer | null;
  /** HOST:PORT behind the exit; null: not to be tried. */
  readonly prove?: string | null;
}

export type LicenseAnswer =
  /** A document on this host, and the public root it is signed with if that is not trusted here yet. */
  | { readonly kind: 'file'; readonly path: string; readonly rootFile?: string }
  /** Issued here, by a root that is made when there is none in the directory. */
  | { readonly kind: 'issue'; readonly customer: string; readonly directory: string };

export interface ServiceAnswer {
  readonly name: string;
  /** Peer id. */
  readonly target: string;
  readonly targetName: string;
  /** One or more networks, with commas between them. */
  readonly destination: string;
  readonly onFailure?: 'direct' | 'reject';
  /** Only the route is new. */
  readonly existed?: true;
}

/** The networks of the answer that have no route yet. */
export const unrouted = (
  { destination }: ServiceAnswer,
  routes: readonly { readonly dest_cidr: string | null }[],
): readonly string[] =>
  destination.split(',').filter((cidr) => !routes.some(({ dest_cidr }) => dest_cidr === cidr));

/** The settings of the agent that follow from the answers. */
export function settingsOf({ parent, tls }: Answers, configDir: string): Readonly<Record<string, string>> {
  const files = tls && tlsFiles(tls, configDir);
  return {
    PARENT_INTERFACE: parent ?? '',
    ...(files && { API_TLS_CERT: files.cert, API_TLS_KEY: files.key }),
  };
}

/** Drops the newest answer about the host, so that its question is asked again. */
export function withoutLast(answers: Answers): Answers {
  const last = (['join', 'tls', 'parent', 'name', 'license'] as const).find(
    (key) => answers[key] !== undefined,
  );
  return last === undefined ? answers : { ...answers, [last]: undefined };
}

/** The answers to save once the host is set up. A later run must not restore a peer, trust root or setting that was since removed. */
export const stillOpen = ({ agreed, service, prove }: Answers): Answers => ({
  join: null,
  ...(agreed && { agreed }),
  ...(service !== undefined && { service }),
  ...(prove !== undefined && { prove }),
});

/** Where the license is, or will be once it is issued. */
export const pathOfLicense = (license: LicenseAnswer, configDir: string): string =>
  license.kind === 'file' ? license.path : issuedLicense(configDir);

/** Where a license is kept that came from no file: pasted, or issued here. */
export const issuedLicense = (configDir: string): string => join(configDir, 'license.json');

/** What the plan depends on. */
export interface PlanInput {
  readonly answers: Answers;
  readonly unit: boolean;
  readonly configDir: string;
  readonly dataDir: string;
  readonly running: boolean;
  readonly standing: Standing | undefined;
}

/** A host that has been bootstrapped, as far as it tells whoever asks: without credentials neither is known. */
export interface Standing {
  readonly name: string | undefined;
  /** Members of its cluster besides itself. */
  readonly others: number | undefined;
}

/** What will be done, as it is shown before the operator agrees. */
export function planLines(input: PlanInput): readonly string[] {
  const { answers, unit, configDir, dataDir, running, standing } = input;
  const { license, name, parent, join } = answers;
  const lines: string[] = [];
  if (license?.kind === 'issue') {
    lines.push(`License root    ${license.directory} (root.key stays there; keep it secret)`);
    lines.push(`License         issued for ${license.customer}, 365 days, 10 nodes, 100 services`);
  } else if (license !== undefined) {
    lines.push(`License         ${license.path}`);
    if (license.rootFile !== undefined) lines.push(`Trust           ${license.rootFile}`);
  }
  lines.push(`Settings        ${configDir}/arctic.env (PARENT_INTERFACE=${parent})`);
  if (answers.tls)
    lines.push(
      `TLS             ${tlsFiles(answers.tls, configDir).cert}${answers.tls === 'self-signed' ? ' (self-signed)' : ''}`,
    );
  lines.push(`Event log       ${dataDir}`);
  lines.push(
    running
      ? 'Agent           runs already'
      : unit
        ? 'Agent           systemd unit arctic.service: starts now and at every boot'
        : 'Agent           started in the background; does not start at boot',
  );
  lines.push(standing === undefined ? `Bootstrap       as ${name}` : 'Bootstrap       done already');
  const { others } = standing ?? { others: 0 };
  if (join) lines.push(`Join            the cluster of ${join}`);
  else if (others === 0) lines.push('Cluster         a new one, this is its first peer');
  else if (others !== undefined) lines.push(`Cluster         joined already, ${others + 1} peers`);
  if (answers.closed) lines.push('New hosts       need an invitation');
  return lines;
}

/** The same by hand, one command a line. */
export function equivalentCommands(
  answers: Answers,
  url: string,
  configDir: string,
  unit: boolean,
): readonly string[] {
  const { license, name, join, service } = answers;
  const commands: string[] = [];
  if (license?.kind === 'issue') {
    const { directory, customer } = license;
    commands.push(
      `arctic license root create --out ${shellWord(directory)}`,
      `install -D -m 0644 ${shellWord(`${directory}/root.pub`)} ${configDir}/trust-roots/root.pub`,
      `arctic license issue --root ${shellWord(`${directory}/root.key`)} --customer ${shellWord(customer)} > ${shellWord(pathOfLicense(license, configDir))}`,
    );
  } else if (license?.rootFile !== undefined) {
    commands.push(`install -D -m 0644 ${shellWord(license.rootFile)} ${configDir}/trust-roots/root.pub`);
  }
  const settings = Object.entries(settingsOf(answers, configDir)).map(
    ([key, value]) => `${key}=${shellWord(value)}`,
  );
  commands.push(
    unit ? `arctic agent install --set ${settings.join(' --set ')}` : `${settings.join(' ')} arctic agent &`,
  );
  if (license !== undefined)
    commands.push(
      `arctic bootstrap --url ${url} --license-file ${shellWord(pathOfLicense(license, configDir))} --name ${shellWord(name ?? '')}`,
    );
  if (join) commands.push(`arctic peers add ${answers.invitation === undefined ? join : 'INVITATION'}`);
  if (answers.closed) commands.push('arctic cluster close');
  if (service) {
    const { name: serviceName, targetName, destination } = service;
    const reject = service.onFailure === 'reject' ? ' --on-failure reject' : '';
    if (!service.existed)
      commands.push(
        `arctic services create --name ${shellWord(serviceName)} --target-peer ${shellWord(targetName)}${reject}`,
      );
    commands.push(
      `arctic routes add --service ${shellWord(serviceName)} --priority 100 --dest-cidr ${destination}`,
    );
  }
  return commands;
}

/** The cluster as a compose file (SPEC section 7), which has no place for a service that carries nothing. All rows are the agent's own. */
export function clusterYaml(
  peers: readonly PeerRow[],
  all: readonly ServiceRow[],
  license: string | undefined,
): string {
  const { members, services } = readState(peers, all);
  const carrying = services.filter((one) => one.interface_enabled || one.routes.length > 0);
  return renderFile({ license, peers: currentMembers(members), services: carrying });
}

/** A lab whose agents form a cluster, as the end-to-end tests need it. */
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type ApiResponse,
  createLab,
  type Lab,
  type LabAgent,
  type LabHost,
  type LabOptions,
} from '../../../ops/lab/lab.ts';
import { createNat, type Line, type Nat } from '../../../ops/lab/nat.ts';
import { createLicenseRoot, issueLicense } from '../../../src/identity/license.ts';
import { formatPublicRoot } from '../../../src/identity/trust-roots.ts';
import { systemClock, systemRandom } from '../../../src/vocabulary/clock.ts';
import { createIds } from '../../../src/vocabulary/ids.ts';

export interface Bootstrapped {
  readonly peer_id: string;
  readonly client_id: string;
  readonly client_secret: string;
  readonly cluster_id: string;
}

export interface Member {
  readonly agent: LabAgent;
  readonly identity: Bootstrapped;
  readonly token: string;
}

/** Calls the API of a member as its administrator; answers the text, and throws for a refusal. */
export const callerOf =
  ({ agent, token }: Member) =>
  async (method: string, path: string, body?: unknown): Promise<string> => {
    const answer = await agent.request(method, path, { token, ...(body === undefined ? {} : { body }) });
    if (answer.status >= 300) throw new Error(`${method} ${path}: ${answer.status} ${answer.text}`);
    return answer.text;
  };

/** The body of `POST /v1/peers` with which a new host joins `host` as a full member. */
export async function invitationOf(host: Member, address: string | undefined = host.agent.address) {
  const { token } = JSON.parse(await callerOf(host)('POST', '/v1/invitations', { role: 'full' }));
  return { address, invitation_secret: token.split('@')[0] as string };
}

/** The new host dials the member, as it must from behind NAT. */
export const joinThrough = async (guest: Member, host: Member, address?: string): Promise<string> =>
  callerOf(guest)('POST', '/v1/peers', await invitationOf(host, address));

export interface LicenseTerms {
  readonly customer?: string;
  readonly maxNodes?: number;
  readonly maxServices?: number;
  /** Days until it expires; 90 unless given. */
  readonly days?: number;
}

/** An issuer of its own for one test: its root goes onto every host it is trusted on. */
export interface Issuer {
  /** `name`: of the root there; one of the same name is replaced. */
  trustOn(configDir: string, name?: string): void;
  issue(terms?: LicenseTerms): unknown;
}

export function createIssuer(directory: string): Issuer {
  mkdirSync(directory, { recursive: true });
  const root = createLicenseRoot(systemRandom);
  const ids = createIds({ clock: systemClock, random: systemRandom });
  const rootFile = join(directory, 'root.pub');
  writeFileSync(rootFile, formatPublicRoot(root.publicKey), { mode: 0o644 });
  return {
    trustOn(configDir, name = 'root') {
      const roots = join(configDir, 'trust-roots');
      mkdirSync(roots, { recursive: true, mode: 0o755 });
      copyFileSync(rootFile, join(roots, `${name}.pub`));
    },
    issue: (terms = {}) =>
      issueLicense(
        root,
        {
          customerId: terms.customer ?? 'cust_lab',
          maxNodes: terms.maxNodes ?? 10,
          maxServices: terms.maxServices ?? 100,
          features: [],
          expiresAt: Date.now() + (terms.days ?? 90) * 86_400_000,
        },
        { clock: systemClock, ids },
      ),
  };
}

export async function obtainToken(agent: LabAgent, clientId: string, clientSecret: string): Promise<string> {
  const answer = await agent.request('POST', '/v1/oauth/token', {
    body: new URLSearchParams({
      grant_type: 'client_credentials',
      client_id: clientId,
      client_secret: clientSecret,
    }),
  });
  if (answer.status !== 200) throw new Error(`no token: ${answer.status} ${answer.text}`);
  return answer.json<{ access_token: string }>().access_token;
}

export async function bootstrap(agent: LabAgent, license: unknown, name: string): Promise<Member> {
  const answer = await agent.request('POST', '/v1/bootstrap', { body: { license, name } });
  if (answer.status !== 201) throw new Error(`bootstrap of ${name}: ${answer.status} ${answer.text}`);
  const identity = answer.json<Bootstrapped>();
  return { agent, identity, token: await obtainToken(agent, identity.client_id, identity.client_secret) };
}

/**
 * Repeats the probe until it gives a value; an error after `limit` ms. A probe that asks an agent or starts a program would keep a
 * core busy, so the pause grows with the probe's duration, up to a fifth of the time waited.
 * The limit only guards against a hang. By default it ends before the agent's periodic pass could hide a missed change.
 */
export async function eventually<T>(
  what: string,
  probe: () => Promise<T | undefined | false>,
  limit = 30_000,
): Promise<T> {
  const begun = Date.now();
  const deadline = begun + limit;
  let last: unknown;
  for (;;) {
    const askedAt = Date.now();
    try {
      const value = await probe();
      if (value !== undefined && value !== false) return value;
      last = undefined;
    } catch (error) {
      last = error;
    }
    if (Date.now() > deadline) {
      throw new Error(`${what}: not within ${limit} ms${last instanceof Error ? ` (${last.message})` : ''}`);
    }
    const now = Date.now();
    const took = now - askedAt;
    const pause = Math.max(Math.min(10 * took, 500), Math.min(2 * took, 2_000));
    await sleep(Math.max(20, Math.min(pause, (now - begun) / 5, deadline - now)));
  }
}

/** A message that is under way while a test moves the clocks looks like skew until the next heartbeat. */
export const onceClocksAgree = (request: () => Promise<ApiResponse>): Promise<ApiResponse> =>
  eventually('the clocks agree', async () => {
    const answer = await request();
    return !(answer.status === 503 && /its clock is .* ahead/.test(answer.text)) && answer;
  });

export interface TestCluster {
  readonly lab: Lab;
  readonly members: readonly Member[];
  readonly issuer: Issuer;
  /** Only of use with `lines`. */
  readonly nat: Nat;
  member(index: number): Member;
}

export interface ClusterOptions extends LabOptions {
  /** False: everybody stays a cluster of its own. */
  readonly join?: boolean;
  /** In place of the default of a new peer. */
  readonly forwardRules?: 'apply' | 'skip';
  readonly env?: Readonly<Record<string, string>>;
  /** Settings of one host beside those. */
  readonly envOf?: (host: LabHost) => Promise<Readonly<Record<string, string>>>;
  /** The `arctic` of one host; that of this tree unless given. */
  readonly programOf?: (host: LabHost) => Promise<readonly string[]>;
  readonly license?: LicenseTerms;
  readonly apiPort?: number;
  /** `lab.restartAgent` keeps connections. */
  readonly descriptorStore?: boolean;
  /** Makes the agents sites with these lines; the others are public. No agent is told its address. */
  readonly lines?: Readonly<Record<string, Line>>;
}

/** Starts one agent a host, bootstraps one after the other, so that the first has the oldest id, and joins each further one to it. */
export async function createCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  const lab = await createLab({ sites: options.lines !== undefined, ...options });
  try {
    const issuer = createIssuer(join(lab.directory, 'issuer'));
    const names = options.agents ?? ['entry', 'exit'];
    const nat = createNat(lab, names);
    if (options.lines) await nat.setLines(options.lines);
    const agents = await Promise.all(
      names.map(async (name) => {
        const host = lab.host(name);
        issuer.trustOn(join(host.directory, 'config'));
        const program = await options.programOf?.(host);
        return lab.startAgent(name, {
          env: {
            ...(options.lines && { ADVERTISE_ADDRESS: '' }),
            ...options.env,
            ...(await options.envOf?.(host)),
          },
          descriptorStore: options.descriptorStore ?? false,
          apiPort: options.apiPort ?? 8080,
          ...(program === undefined ? {} : { program }),
        });
      }),
    );
    const members: Member[] = [];
    for (const agent of agents)
      members.push(await bootstrap(agent, issuer.issue(options.license), agent.host.name));
    for (const one of options.forwardRules ? members : [])
      await callerOf(one)('PUT', `/v1/peers/${one.identity.peer_id}`, {
        forward_rules: options.forwardRules,
      });
    const member = (index: number): Member => {
      const found = members[index];
      if (found === undefined) throw new Error(`no member ${index}`);
      return found;
    };
    if (options.join !== false) {
      // Among sites, each one dials the first that can be dialed.
      const hub = member(options.lines ? names.findIndex((name) => nat.apiAddressOf(name)) : 0);
      for (const other of members.filter((one) => one !== hub)) {
        const [here = '', there = ''] = [other, hub].map(({ agent }) => agent.host.name);
        const isBeside = nat.addressOf(here) === nat.addressOf(there);
        if (options.lines)
          await joinThrough(other, hub, isBeside ? hub.agent.address : nat.apiAddressOf(there));
        else await callerOf(hub)('POST', '/v1/peers', { address: other.agent.address });
      }
    }
    return { lab, members, issuer, nat, member };
  } catch (error) {
    await lab.destroy();
    throw error;
  }
}

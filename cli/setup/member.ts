/** The first contact with the member that this host joins through. It changes nothing on either side. */
import { isIP } from 'node:net';
import { MIN_PEER_VERSION } from '../../events/release.ts';
import {
  askForWelcome,
  type HostReport,
  type SignedKey,
  type Ticket,
  type Welcome,
} from '../../src/identity/welcome.ts';
import { systemRandom } from '../../src/vocabulary/clock.ts';
import { SHARED_POINTER } from '../../src/vocabulary/invitations.ts';
import { createExchange, type Exchange, Unreachable } from '../client/exchange.ts';
import type { Context } from '../context.ts';
import { isRow, type Row, textOf } from '../fields.ts';
import { printable } from '../output/terminal.ts';

export interface Target {
  /** HOST:PORT. */
  readonly address: string;
  /** Of its invitation. */
  readonly secret?: string | undefined;
  /** With a shared invitation. */
  readonly report?: HostReport | undefined;
}

/** Without a welcome and a fault, a member answers and gives no license, because there is no invitation. */
export interface Meeting {
  readonly welcome?: Welcome;
  /** The answer to a report. */
  readonly ticket?: Ticket;
  readonly fault?: {
    /**
     * `address`: another address may lead to the member. `used`: this host may be the one that used the invitation. `shared`: the
     * member wants a report. `busy`: the same request may work later.
     */
    readonly kind: 'address' | 'used' | 'shared' | 'busy' | 'refused';
    readonly text: string;
  };
}

/** For requests that need no trust in a certificate. Shows no progress: there may be a question on the screen. */
export async function withoutCredentials<T>(
  context: Context,
  ask: (exchange: Exchange) => Promise<T>,
): Promise<T> {
  const exchange = createExchange(
    { timeoutMs: 10_000, debug: false, trace: false, trusting: true },
    { terminal: { ...context.terminal, status: () => {} }, clock: context.clock },
  );
  try {
    return await ask(exchange);
  } finally {
    await exchange.close();
  }
}

function rowOf(text: string): Row {
  try {
    const body: unknown = JSON.parse(text);
    return isRow(body) ? body : {};
  } catch {
    return {};
  }
}

const wrongAddress = (text: string): Meeting => ({ fault: { kind: 'address', text } });

function refusal(address: string, body: Row): Meeting {
  const [code, error] = [textOf(body, 'code'), textOf(body, 'error')];
  if (code === 'NOT_BOOTSTRAPPED')
    return wrongAddress(`the agent at ${address} is not in a cluster yet: run 'arctic setup' there first.`);
  if (code === undefined || error === undefined)
    return wrongAddress(`${address} does not respond as an Arctic agent.`);
  const [detail] = [body['details']].flat();
  const isShared = isRow(detail) && detail['pointer'] === SHARED_POINTER;
  const kind = isShared ? 'shared' : code === 'CONFLICT' ? 'used' : code === 'FORBIDDEN' ? 'refused' : 'busy';
  return { fault: { kind, text: printable(error.slice(0, 300)) } };
}

async function meetAt(
  exchange: Exchange,
  base: string,
  { address, secret, report }: Target,
): Promise<Meeting> {
  const send = async (path: string, body?: object) => {
    const { status, text } = await exchange.send({
      base,
      path,
      ...(body === undefined
        ? { method: 'GET', headers: {} }
        : { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
    });
    return { status, body: rowOf(text) };
  };
  const key = await send('/v1/welcome');
  if (key.body['code'] === 'NOT_FOUND')
    return wrongAddress(`the agent at ${address} is older than v${MIN_PEER_VERSION}. Upgrade it first.`);
  if (key.status !== 200) return refusal(address, key.body);
  if (secret === undefined) return {};
  const asking = askForWelcome(secret, key.body as unknown as SignedKey, systemRandom, report);
  const impostor = wrongAddress(`the agent at ${address} did not issue this invitation.`);
  if (asking === undefined) return impostor;
  const answer = await send('/v1/welcome', asking.request);
  if (answer.status !== 200) return refusal(address, answer.body);
  const welcome = asking.open(textOf(answer.body, 'sealed') ?? '');
  if (welcome === undefined) return impostor;
  if ('host_id' in welcome) return { ticket: { ...welcome, host_id: printable(welcome.host_id) } };
  return {
    welcome: {
      ...welcome,
      name: printable(welcome.name),
      seen: isIP(welcome.seen) ? welcome.seen : '',
      ...(welcome.reach && { reach: welcome.reach.map(printable) }),
      replaces: welcome.replaces && printable(welcome.replaces),
    },
  };
}

/** Any certificate will do for the exchange: the invitation's pin identifies the member. */
export async function meetMember(exchange: Exchange, target: Target): Promise<Meeting> {
  try {
    return await meetAt(exchange, `https://${target.address}`, target).catch((error: unknown) => {
      if (!(error instanceof Unreachable) || error.neverSent) throw error;
      return meetAt(exchange, `http://${target.address}`, target);
    });
  } catch (error) {
    if (!(error instanceof Unreachable)) throw error;
    return wrongAddress(`no peer responds at ${target.address}: ${printable(error.reason)}.`);
  }
}

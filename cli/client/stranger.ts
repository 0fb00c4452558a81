import { signerOf } from '../../src/identity/certificate-proof.ts';
import type { Context } from '../context.ts';
import { connectionFailure, Refusal } from '../failure.ts';
import { isRow, type Row, show, textOf } from '../fields.ts';
import { parseTimeout } from '../parse/duration.ts';
import type { Input } from '../parse/input.ts';
import { type Answer, createExchange, type ExchangeOptions, Unreachable } from './exchange.ts';
import type { Shown } from './trust.ts';

/** An agent whose certificate nobody has checked yet, and the public identity that it claims. */
export interface Stranger {
  readonly base: string;
  /** Undefined in plain HTTP, on this host. */
  readonly shown: Shown | undefined;
  readonly identity: Readonly<Record<'peer_id' | 'cluster_id' | 'license_id', string>>;
}

const DEFAULT_TIMEOUT = '10s';

function rowOf(text: string): Row {
  try {
    const parsed: unknown = JSON.parse(text);
    return isRow(parsed) ? parsed : {};
  } catch {
    return {};
  }
}

const optionsOf = (input: Input): ExchangeOptions => ({
  timeoutMs: parseTimeout(input.text('timeout') ?? DEFAULT_TIMEOUT, '--timeout'),
  debug: input.flag('debug'),
  trace: input.flag('trace'),
});

/** The ID of the peer whose identity key has signed this certificate, by the agent that has shown it. Sends no secret. */
export async function signerAt(
  context: Pick<Context, 'terminal' | 'clock'>,
  input: Input,
  { base, fingerprint }: Shown,
): Promise<string | undefined> {
  const exchange = createExchange({ ...optionsOf(input), trusting: true }, context);
  try {
    const { text } = await exchange.send({ method: 'GET', base, path: '/v1/cluster/identity', headers: {} });
    return signerOf(rowOf(text), fingerprint);
  } catch (error) {
    if (error instanceof Unreachable) return undefined;
    throw error;
  } finally {
    await exchange.close();
  }
}

function identityOf({ status, text }: Answer, base: string): Stranger['identity'] {
  const body = rowOf(text);
  const [peer_id = '', cluster_id = '', license_id = ''] = ['peer_id', 'cluster_id', 'license_id'].map(
    (field) => textOf(body, field),
  );
  if (status === 200 && [peer_id, cluster_id, license_id].every((id) => /^[a-z]+_[\w-]+$/.test(id)))
    return { peer_id, cluster_id, license_id };
  if (textOf(body, 'code') !== undefined && status !== 404)
    throw new Refusal(status, show(body, 'code'), show(body, 'error'));
  throw connectionFailure(`${base} does not respond as an Arctic agent (HTTP ${status}). Check the address.`);
}

/** Accepts any certificate and sends no secret. @throws Failure */
export async function meetAgent(context: Context, input: Input, base: string): Promise<Stranger> {
  let shown: Shown | undefined;
  const exchange = createExchange(
    {
      ...optionsOf(input),
      trust(certificate) {
        shown = certificate;
        return 'trusted';
      },
    },
    context,
  );
  try {
    const answer = await exchange.send({ method: 'GET', base, path: '/v1/cluster/identity', headers: {} });
    return { base, shown, identity: identityOf(answer, base) };
  } catch (error) {
    if (!(error instanceof Unreachable)) throw error;
    throw connectionFailure(
      `cannot reach the agent at ${base}: ${error.reason}. Check the address, and run this on that host: systemctl status arctic`,
    );
  } finally {
    await exchange.close();
  }
}

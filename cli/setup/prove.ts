import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorCode, systemReason } from '../failure.ts';
import { parseTyped } from '../parse/address.ts';
import type { Work } from './answers.ts';
import { withoutCredentials } from './member.ts';

/** The TCP engine's counters of one service on its entry, from /metrics. */
export interface FlowCounts {
  readonly connections: number;
  readonly failed: number;
  readonly refused: number;
  /** The exit has reached the destination. */
  readonly opened: number;
}

/** Reads Prometheus text. */
export function flowCounts(metrics: string, service: string): FlowCounts {
  const value = (name: string): number => {
    const line = metrics
      .split('\n')
      .find(
        (one) =>
          one.startsWith(`arctic_tproxy_${name}{`) &&
          one.includes(`service="${service}"`) &&
          one.includes('side="entry"'),
      );
    return Number(line?.split(' ').at(-1) ?? 0);
  };
  return {
    connections: value('connections_total'),
    failed: value('failed_total'),
    refused: value('refused_total'),
    opened: value('open_seconds_count'),
  };
}

export interface Spoken {
  /** Undefined when the connection was made. */
  readonly refusal: string | undefined;
  /** Bytes that came back. */
  readonly bytes: number;
}

const WAIT_MS = 5_000;

/** Connects, says something that most servers answer, and counts what comes back. */
function speak(host: string, port: number): Promise<Spoken> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    let bytes = 0;
    const end = (refusal: string | undefined) => {
      socket.destroy();
      resolve({ refusal, bytes });
    };
    socket.setTimeout(WAIT_MS, () => end(socket.connecting ? 'connection timeout' : undefined));
    socket.once('connect', () => socket.write('HEAD / HTTP/1.0\r\n\r\n'));
    socket.on('data', (chunk) => {
      bytes += chunk.length;
      end(undefined);
    });
    socket.once('end', () => end(undefined));
    socket.once('error', (error) => {
      if (bytes > 0) end(undefined);
      else end(errorCode(error) === 'ECONNREFUSED' ? 'connection refused' : systemReason(error));
    });
  });
}

export interface Proof {
  readonly proved: boolean;
  readonly text: string;
}

/** Judges a connection by what the client saw and what the engine counted. Pure. */
export function judge(
  address: string,
  service: string,
  before: FlowCounts,
  after: FlowCounts,
  spoken: Spoken,
): Proof {
  const captured = after.connections > before.connections || after.refused > before.refused;
  if (!captured)
    return {
      proved: false,
      text: `the connection to ${address} did not go through service ${service}: the kernel did not capture it. 'arctic doctor' can help find the cause.`,
    };
  if (spoken.refusal !== undefined || after.failed > before.failed)
    return {
      proved: false,
      text:
        `service ${service} captured the connection to ${address}, but the exit could not connect to the ` +
        `server (${spoken.refusal ?? 'no route'}). Check that a server is listening there and that the ` +
        'exit can reach it.',
    };
  // The entry itself accepts a connection to a known destination.
  if (spoken.bytes === 0 && after.opened === before.opened)
    return {
      proved: false,
      text: `service ${service} captured the connection to ${address}, but its exit did not respond. 'arctic doctor' can help find the cause.`,
    };
  return {
    proved: true,
    text:
      spoken.bytes > 0
        ? `a connection to ${address} went through service ${service}: ${spoken.bytes} bytes came back.`
        : `a connection to ${address} went through service ${service}; the server accepted it and sent nothing.`,
  };
}

/** The engine counts a connection when it ends; so long is waited for that. */
const COUNT_LIMIT_MS = 5_000;

/** Makes one connection to a server behind the service. */
export async function prove(
  { context, url }: Work,
  service: { readonly id: string; readonly name: string },
  address: string,
): Promise<Proof> {
  const target = parseTyped(address);
  if (target === undefined) throw new TypeError(`'${address}' was checked before`);
  const count = () =>
    withoutCredentials(context, async (exchange) => {
      const { status, text } = await exchange.send({
        method: 'GET',
        base: url,
        path: '/metrics',
        headers: {},
      });
      return flowCounts(status === 200 ? text : '', service.id);
    });
  const before = await count();
  context.terminal.status(`connecting to ${address} ...`);
  const spoken = await speak(target.host, target.port);
  let after = await count();
  for (let waited = 0; after.connections === before.connections && waited < COUNT_LIMIT_MS; waited += 250) {
    await sleep(250);
    after = await count();
  }
  context.terminal.status('');
  return judge(address, service.name, before, after, spoken);
}

/** An operator at a simulated host: requests to its API, and the command line in this process. */
import { Agent, request } from 'node:http';
import { Agent as SecureAgent } from 'node:https';
import { main } from '../../../cli/program.ts';
import type { Host } from './host.ts';
import { connect, systemError } from './socket.ts';
import { replace } from './time.ts';
import type { World } from './world.ts';

const TIMEOUT_MS = 30_000;

/** Each host has a loopback address of its own here. */
export const urlOf = (host: Host) => `http://127.0.0.${host.world.hosts.indexOf(host) + 1}:8080`;

/** Leads the connections of node:http to the simulated hosts. Gives the function that ends that. */
export function connectOperators(world: World): () => void {
  const path = { time: world.time, delayMs: 0, passes: () => true };
  const operator = {
    owner: { sockets: new Set(), whenAwake: (run) => run() },
    address: '127.0.0.1',
    port: 40_000,
  };
  function createConnection({ host, port }, done) {
    const run = world.hosts.find((one) => urlOf(one) === `http://${host}:${port}`)?.run;
    if (run?.port === undefined) return void done(systemError('ECONNREFUSED'));
    const [socket, served] = connect(path, operator, { owner: run, address: '127.0.0.1', port });
    run.accept(served);
    return socket;
  }
  return replace(
    [Agent.prototype, 'createConnection', createConnection],
    [SecureAgent.prototype, 'createConnection', createConnection],
  );
}

const agent = new Agent();

export function send(host: Host, method: string, path: string, headers: object, body?: unknown) {
  const isForm = body instanceof URLSearchParams;
  const type =
    body === undefined ? {} : { 'content-type': `application/${isForm ? 'x-www-form-urlencoded' : 'json'}` };
  return new Promise<{ status: number; text: string }>((resolve, reject) => {
    const sent = request(urlOf(host) + path, { method, agent, headers: { ...headers, ...type } }, (answer) =>
      answer
        .toArray()
        .then(
          (chunks) => resolve({ status: answer.statusCode, text: Buffer.concat(chunks).toString() }),
          reject,
        ),
    );
    sent.once(
      'close',
      host.world.time.after(TIMEOUT_MS, () => sent.destroy(systemError('ETIMEDOUT'))),
    );
    sent.on('error', reject).end(isForm ? String(body) : JSON.stringify(body));
  });
}

export async function arctic(host: Host, argv: readonly string[], columns?: number) {
  const printed = { stdout: '', stderr: '' };
  const code = await main(argv, host.env, {
    stdoutIsTerminal: columns !== undefined,
    stderrIsTerminal: false,
    canAsk: false,
    columns,
    data(text) {
      printed.stdout += text;
    },
    note(text) {
      printed.stderr += `${text}\n`;
    },
    status() {},
    ask: async () => undefined,
    flush: async () => {},
    readAll: async () => '',
  });
  return { code, ...printed };
}

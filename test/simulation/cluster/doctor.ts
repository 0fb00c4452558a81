/** `arctic doctor` at a simulated host. Its probes of the peers follow the simulated network, and no real packet leaves. */
import dgram from 'node:dgram';
import { EventEmitter } from 'node:events';
import { Agent } from 'node:http';
import { Agent as SecureAgent } from 'node:https';
import net from 'node:net';
import type { Host } from './host.ts';
import { arctic } from './operator.ts';
import { systemError } from './socket.ts';
import { replace } from './time.ts';

/** With `--peer`, the command leaves out the checks of the real host. */
export async function doctorAt(host: Host, flags: readonly string[], columns?: number) {
  const { network } = host.world;
  const agentAt = (address: string) => {
    const wire = network.dialed(address);
    return network.passes(host.wireTo(address, 0), wire) ? host.world.host(wire.site) : undefined;
  };
  const socket = (methods: object) =>
    Object.assign(new EventEmitter(), { close() {}, destroy() {}, setTimeout() {} }, methods);
  function connect({ host: address }) {
    const one = socket({});
    queueMicrotask(() =>
      agentAt(address)?.run ? one.emit('connect') : one.emit('error', systemError('EHOSTUNREACH')),
    );
    return one;
  }
  const { createConnection } = Agent.prototype;
  function toAgent(options, done) {
    if (options.host.startsWith('127.')) return createConnection(options, done);
    const far = agentAt(options.host);
    if (!far?.run) return void done(systemError('EHOSTUNREACH'));
    return createConnection({ ...options, host: `127.0.0.${host.world.hosts.indexOf(far) + 1}` }, done);
  }
  const restore = replace(
    [net, 'connect', connect],
    [dgram, 'createSocket', () => socket({ connect() {} })],
    [Agent.prototype, 'createConnection', toAgent],
    [SecureAgent.prototype, 'createConnection', toAgent],
  );
  return arctic(host, ['doctor', '--peer', host.site, ...flags], columns).finally(restore);
}

import dns from 'node:dns';
import type { LookupFunction } from 'node:net';

const LOOPBACK = [
  { address: '127.0.0.1', family: 4 },
  { address: '::1', family: 6 },
];

/**
 * Node's sockets resolve with AI_ADDRCONFIG, which hides 127.0.0.1 on a host without IPv4. `localhost` always means both loopback
 * addresses (RFC 6761), whichever of them the hosts file lists.
 */
export const lookupAnyFamily: LookupFunction = (host, options, done) => {
  if (host === 'localhost' && options.all) setImmediate(done, null, LOOPBACK);
  else dns.lookup(host, { ...options, hints: 0 }, done);
};

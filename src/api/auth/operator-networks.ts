/** `API_OPERATOR_NETWORKS`: the addresses to which the agent shows its console and the operator's API. */
import type { FastifyRequest } from 'fastify';
import { ArcticError } from '../../vocabulary/errors.ts';
import { clientAddress, isOwnSocket, isRelayed, withinAny } from '../http/proxy.ts';

/** The result throws for a request from elsewhere. This host itself always passes, and without networks everybody does. */
export function createOperatorCheck(networks: readonly string[] = []): (request: FastifyRequest) => void {
  const isAllowed = withinAny(networks);
  return (request) => {
    if (networks.length === 0 || (isOwnSocket(request.socket) && !isRelayed(request))) return;
    const address = clientAddress(request);
    if (address.includes('@'))
      throw new ArcticError(
        'FORBIDDEN',
        'this agent serves only operators in its API_OPERATOR_NETWORKS. Your request arrived through an ' +
          `Arctic service, so the agent cannot verify that it came from ${address}. Connect to the agent at ` +
          'your own site instead. To allow this request, an administrator can lock the service and give it ' +
          'a route that names your source network.',
      );
    // Behind a proxy that the agent does not trust, the client's address is unknown.
    const isKnown = !isRelayed(request) || (request.ips?.length ?? 0) > 1;
    if (isKnown && isAllowed(address)) return;
    throw new ArcticError(
      'FORBIDDEN',
      isKnown
        ? `this agent does not accept operator requests from ${address}. Run the command on the agent's host or through another member, or add the address to the agent's API_OPERATOR_NETWORKS.`
        : `this agent serves only operators in its API_OPERATOR_NETWORKS, and does not trust the proxy at ${address}. Add the proxy to its API_TRUSTED_PROXIES.`,
    );
  };
}

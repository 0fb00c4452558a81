/** The addresses and ports in a question's query. */
import { isIP } from 'node:net';
import { Type } from 'typebox';
import { ProtocolField } from '../../../events/catalogue/route.ts';
import type { Question } from '../../../projections/lookup.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { checkNetwork, familyOf } from '../../vocabulary/net/cidr.ts';

const address = (description: string) => Type.String({ minLength: 1, maxLength: 200, description });

export const TrafficQuery = Type.Object({
  address: address('Destination IP address.'),
  from: Type.Optional(address('Source IP address.')),
  protocol: Type.Optional(ProtocolField),
  port: Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum: 65_535,
      description: 'Destination port. The protocol defaults to TCP.',
    }),
  ),
});

const invalid = (parameter: string, message: string) =>
  new ArcticError('INVALID_REQUEST', `${message}.`, [{ pointer: `querystring/${parameter}`, message }]);

export function trafficIn(query: Type.Static<typeof TrafficQuery>): Question {
  const destination = addressIn(query.address, 'address');
  const source = query.from === undefined ? undefined : addressIn(query.from, 'from');
  if (source !== undefined && familyOf(source) !== familyOf(destination))
    throw invalid('from', `${query.from} and ${query.address} must both be IPv4 or both IPv6`);
  const { port, protocol = port === undefined ? undefined : 'tcp' } = query;
  if (protocol === 'icmp' && port !== undefined)
    throw invalid('port', 'ICMP has no ports; ask without a port');
  return { destination, source, ...(protocol && { protocol }), ...(port && { port }) };
}

/** A single address is a network of one. */
export function networkIn(given: string, parameter: string): Cidr {
  const checked = checkNetwork(given.includes('/') ? given : `${given}/${isIP(given) === 4 ? 32 : 128}`);
  if ('fault' in checked) throw invalid(parameter, checked.fault);
  return checked.cidr;
}

function addressIn(given: string, parameter: string): Cidr {
  if (isIP(given) !== 0) return networkIn(given, parameter);
  throw invalid(
    parameter,
    `'${given}' is not an IP address; give one such as 10.2.0.10, without a prefix length or port`,
  );
}

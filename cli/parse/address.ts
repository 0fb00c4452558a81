import { isIPv6 } from 'node:net';
import { type Address, parseAddress } from '../../src/vocabulary/net/address.ts';

/** `HOST:PORT`, also when it was copied from a URL. */
export const parseTyped = (text: string): Address | undefined =>
  parseAddress(text.replace(/^https?:\/\//i, '').replace(/\/$/, ''));

/** The address of an agent as people write it: without a port it is the default one of the API. */
export const parseMember = (text: string, port = 8080): Address | undefined =>
  parseTyped(text) ?? parseTyped(`${isIPv6(text) ? `[${text}]` : text.replace(/\/$/, '')}:${port}`);

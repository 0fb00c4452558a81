/** `HOST:PORT`, as settings, requests, commands and compose files give it. */
import { isIPv4, isIPv6 } from 'node:net';

export interface Address {
  /** A name or an IP address, without brackets. */
  readonly host: string;
  readonly port: number;
}

export const ADDRESS_FORM =
  'HOST:PORT, such as 10.0.0.2:8080 or [2001:db8::2]:8080 (IPv4 without leading zeros)';

const SHAPE = /^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]{1,255}):[0-9]{1,5}$/;
/** Resolvers read such a host as an IPv4 address in octal, hexadecimal or short form: 10.0.0.010 is 10.0.0.8. */
const ENDS_IN_NUMBER = /(^|\.)(\d+|0x[0-9a-f]*)\.?$/i;

/** The one check of an address that a user gives. */
export function parseAddress(text: string): Address | undefined {
  if (!SHAPE.test(text)) return undefined;
  const { host, port } = splitAddress(text);
  const isName = !ENDS_IN_NUMBER.test(host) && !/^\.|\.\./.test(host);
  const valid = text.startsWith('[') ? isIPv6(host) : isIPv4(host) || isName;
  return valid && port >= 1 && port <= 65_535 ? { host, port } : undefined;
}

/** For addresses from the log, which keep their meaning even if `parseAddress` would refuse them. */
export function splitAddress(text: string): Address {
  const colon = text.lastIndexOf(':');
  return { host: text.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(text.slice(colon + 1)) };
}

export const formatAddress = ({ host, port }: Address): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;

/** Whether a URL has a valid host and port. Checked as text, because `new URL` silently rewrites 10.0.0.010. */
export function hasValidAddress(url: string): boolean {
  const authority = /^https?:\/\/(?:[^/?#]*@)?([^/?#]*)/i.exec(url)?.[1] ?? '';
  return (parseAddress(authority) ?? parseAddress(`${authority}:80`)) !== undefined;
}

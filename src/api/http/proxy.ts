/** The client's side of a request. Fastify reads the X-Forwarded headers only from the proxies of API_TRUSTED_PROXIES. */
import { BlockList, isIP, isIPv6, type Socket } from 'node:net';
import type { FastifyRequest } from 'fastify';
import { badHeader } from './refusal.ts';

export const PROXY_HEADERS = [
  'forwarded',
  'via',
  'x-forwarded-for',
  'x-forwarded-host',
  'x-forwarded-prefix',
  'x-forwarded-proto',
  'x-real-ip',
];

/** IPv4 over a dual-stack socket in its own form, and IPv6 without its zone. */
export const plainAddress = (address: string | undefined): string =>
  (address ?? 'unknown').replace(/^::ffff:(?=\d+\.)|%.*/gi, '');

export const clientAddress = ({ ip, socket }: FastifyRequest): string =>
  plainAddress(isIP(ip) ? ip : socket.remoteAddress);

/** `127.0.0.1@ENTRY` is a client of a service that only claims this address (auth/service-clients.ts). */
const isLoopback = ({ remoteAddress }: Socket): boolean =>
  /^(::1|127\.[\d.]+)$/.test(plainAddress(remoteAddress));

/** The other end is on this host. */
export const isOwnSocket = (socket: Socket): boolean =>
  isLoopback(socket) || (socket.remoteAddress !== undefined && socket.remoteAddress === socket.localAddress);

export const isEncrypted = (socket: Socket): boolean => 'encrypted' in socket;

/** The result tells whether an address lies in one of the addresses and networks of a setting. */
export function withinAny(networks: readonly string[]): (address: string | undefined) => boolean {
  const familyOf = (address: string) => (isIPv6(address) ? 'ipv6' : 'ipv4');
  const list = new BlockList();
  for (const network of networks) {
    const [address = '', length = isIPv6(address) ? 128 : 32] = network.split('/');
    list.addSubnet(address, Number(length), familyOf(address));
  }
  return (address) => list.check(plainAddress(address), familyOf(plainAddress(address)));
}

export const isRelayed = ({ headers }: FastifyRequest): boolean =>
  PROXY_HEADERS.some((name) => name in headers);

/** A request that any proxy relayed is not local, even if that proxy is on this host and not trusted. */
export const isLocal = (request: FastifyRequest): boolean =>
  isLoopback(request.socket) && !isRelayed(request);

/** The path under which a trusted proxy serves the API, such as `/arctic`; empty without one. */
export function pathPrefix({ ips, headers }: FastifyRequest): string {
  const isTrusted = ips !== undefined && ips.length > 1;
  return (isTrusted && /^((?:\/[\w.~-]+)+)\/?$/.exec(String(headers['x-forwarded-prefix']))?.[1]) || '';
}

/** The URL of the API as the client knows it, without a final slash. */
export function baseUrl(request: FastifyRequest): string {
  const origin = `${request.protocol === 'https' ? 'https' : 'http'}://${request.host}`;
  if (!URL.canParse(origin)) throw badHeader('Host', 'must be a host, with or without a port');
  return new URL(origin).origin + pathPrefix(request);
}

/** Every agent announces `https`. One of 1.11 without a certificate announces `http`. */
export type Scheme = 'http' | 'https';

/** Of a peer, by the first of its endpoints. */
export const schemeOf = (endpoints: readonly string[]): Scheme =>
  endpoints[0]?.startsWith('https:') === true ? 'https' : 'http';

/** The `host:port` of an endpoint. */
export const authorityOf = (endpoint: string): string => endpoint.replace(/^https?:\/\//, '');

/** The same address, asked over TLS. */
export const secured = (endpoint: string): string => endpoint.replace(/^http:/, 'https:');

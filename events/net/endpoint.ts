/** What an API speaks: TLS with API_TLS_CERT, else plain HTTP. A port with TLS answers only public probes in plain. */
export type Scheme = 'http' | 'https';

/** Of a peer, by the first of its endpoints. */
export const schemeOf = (endpoints: readonly string[]): Scheme =>
  endpoints[0]?.startsWith('https:') === true ? 'https' : 'http';

/** The `host:port` of an endpoint. */
export const authorityOf = (endpoint: string): string => endpoint.replace(/^https?:\/\//, '');

/** Matches for nft that take the fallbacks for closed ports away. Each reads the first bytes behind a TCP header with timestamps. */

/** The `AR` of a HELLO, as a proxy in front of the API refuses it. */
export const LINKS_ON_API_PORT = 'tcp dport 8080 @th,256,16 0x4152';

/** The header of the frame TUNNEL. */
export const TUNNEL_LINKS = 'meta l4proto tcp @th,256,32 0x14000020';

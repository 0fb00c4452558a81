/** The fallbacks for closed ports in words. Events, conditions and the CLI share them. */
import type { EventData } from '../catalogue.ts';

export type Fallback = EventData['peer.fallback_began']['fallback'];

export const FALLBACK_TEXTS = {
  api_port: {
    short: "links use the API's port",
    began: (peer: string) =>
      `links with peer ${peer} use the API's port, because the carrier port cannot be reached`,
    ended: (peer: string) => `links with peer ${peer} use the carrier port again`,
  },
  tunnel_link: {
    short: 'the tunnel uses TCP',
    began: (peer: string) => `the tunnel to peer ${peer} uses TCP, because UDP does not pass`,
    ended: (peer: string) => `the tunnel to peer ${peer} uses UDP again`,
  },
} satisfies Record<Fallback, unknown>;

/** The ways between branches that this host knows: its own, and those in the reports of other gateways. */
import { isLimited } from '../../../projections/roles.ts';
import type { ReportedWays } from '../../../projections/verdict/site-ways.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { ApiContext } from '../context.ts';
import { readReport } from './received.ts';

/** This host comes first. A gateway whose report this host lacks is left out, and a limited member knows only about itself. */
export async function waysOf(context: ApiContext, gateways: readonly PeerId[]): Promise<ReportedWays> {
  const { views, identity, peerSide } = context;
  const others = isLimited(views, identity.peerId) ? [] : gateways.filter((id) => id !== identity.peerId);
  const ways = new Map([[identity.peerId, context.siteWays?.() ?? []]]);
  for (const [id, held] of await peerSide.reportsOf(others, 0)) {
    const peer = views.peers.get(id);
    const report = peer && held && readReport(views, peer, held);
    if (report) ways.set(id, report.ways ?? []);
  }
  return ways;
}

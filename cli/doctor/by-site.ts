/** The report of `doctor` with the sites as its subject: a lost gateway is a problem of its site, and its consequences are left out. */
import { connectedText } from '../../projections/verdict/site-text.ts';
import { illLines } from '../text/sites.ts';
import { type AreaReport, type Report, stateOf, type Traced } from './report.ts';

const MAX_NAMES = 6;
const SITE_GAPS = "some return routes at other sites: see 'arctic doctor --details'";

export function bySite({ sites, siteGaps = [], ...report }: Report): Report {
  if (sites === undefined) return report;
  const siteOf = new Map(sites.flatMap((site) => site.gateways.map(({ id }) => [id, site])));
  const links = new Map(
    sites.flatMap((site) => site.links.map(({ service_id, to_id }) => [service_id, to_id])),
  );
  const isAnyDown = sites.some(({ state }) => state === 'down');
  const isLoss = ({ code, about }: Traced) => code === 'peer-unreachable' && siteOf.has(about?.id ?? '');
  // A branch's service to the hub also carries its connections to the sites that are down.
  const isBeyondHub = ({ code, severity, about }: Traced) =>
    links.has(about?.id ?? '') &&
    ((code === 'service-hub-fault' && severity === 'info') || (isAnyDown && code === 'traffic-failed'));
  // A branch reaches other branches only through the hub, which says whether they are down.
  const isHarmless = (one: Traced) =>
    one.code === 'peer-indirect' || (isLoss(one) && one.severity === 'info');
  const unusedTo = ({ code, about }: Traced) =>
    code === 'service-unused' ? sites.find(({ id }) => id === links.get(about?.id ?? '')) : undefined;
  // In many clusters only the branches open connections.
  const isIdleBranch = (one: Traced) => unusedTo(one)?.role === 'branch';
  const isShown = (one: Traced) =>
    !one.isOfLostSite && !isBeyondHub(one) && !isHarmless(one) && !isIdleBranch(one);
  const reworded = (one: Traced): Traced => {
    const to = unusedTo(one);
    return to
      ? {
          ...one,
          text: `no client has made a TCP connection to site ${to.name} through this gateway since the agent started.`,
        }
      : one;
  };

  const shown = report.findings.filter(isShown).map(reworded);
  // The two gateways of a lost site are one problem.
  const losses = [
    ...Map.groupBy(shown.filter(isLoss), ({ about }) => siteOf.get(about?.id ?? '')).values(),
  ].flatMap(([first]) => first ?? []);
  const findings = [...losses, ...shown.filter((one) => !isLoss(one))];
  const ill = illLines(sites, MAX_NAMES);
  const ofSites: AreaReport = {
    area: 'sites',
    state: stateOf(losses, ill.length > 0 ? 'info' : 'ok'),
    lead: [connectedText(sites), ...ill],
    findings: losses,
  };
  const areas = report.areas.flatMap(({ area, state, findings: all }) => {
    const own = all.filter((one) => isShown(one) && !isLoss(one)).map(reworded);
    const rest: AreaReport = { area, state: stateOf(own, all.length > 0 ? 'ok' : state), findings: own };
    return area === 'peers' ? [ofSites, rest] : [rest];
  });
  const gaps = report.gaps.filter((one) => !siteGaps.includes(one));
  return { ...report, areas, findings, gaps: siteGaps.length === 0 ? gaps : [...gaps, SITE_GAPS] };
}

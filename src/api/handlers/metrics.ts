import type { FastifyReply, FastifyRequest } from 'fastify';
import { Counter, Gauge, Histogram } from 'prom-client';
import { relevantServices } from '../../../projections/desired/relevant.ts';
import { nameOfService } from '../../../projections/names.ts';
import { isLimited } from '../../../projections/roles.ts';
import { countServices } from '../../../projections/sites/stored-connections.ts';
import { isMember } from '../../commands/peers.ts';
import { evaluate } from '../../health/evaluate.ts';
import { CONDITIONS } from '../../health/table.ts';
import { inSlices, nextSlice } from '../../scheduling/slices.ts';
import type { PeerId, ServiceId } from '../../vocabulary/brand.ts';
import { OUTCOMES } from '../../vocabulary/deviation.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { isDrift } from '../../vocabulary/text/deviation-text.ts';
import { factsOf } from '../conditions.ts';
import type { ApiContext, App } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { exposition } from '../http/exposition.ts';
import { largeBody } from '../http/large-body.ts';
import { baseUrl } from '../http/proxy.ts';
import { peerResource } from '../resources.ts';
import { PeerParams } from '../schemas/peers.ts';
import { registerSilentSiteMetrics } from '../silent-sites.ts';
import { registerSiteMetrics, unheardGateways } from '../site-metrics.ts';
import { servicesNow } from '../verdicts.ts';

const FAULTS = OUTCOMES.filter((outcome) => isDrift({ outcome }));

/** Seconds; API answers are expected within 20 ms. */
const BUCKETS = [0.001, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 5];
const STATES = ['pending', 'active', 'unreachable', 'left', 'removed'] as const;

/** Every target is this agent, so Prometheus needs no way to the members, and shows them no credential. */
function targetsOf({ views, identity }: ApiContext, request: FastifyRequest) {
  const { protocol, host, pathname } = new URL(baseUrl(request));
  const members = views.peers
    .list()
    .filter((peer) => isMember(peer) && (peer.id === identity.peerId || !isLimited(views, identity.peerId)));
  return members.map(({ id, name, role = 'full' }) => ({
    targets: [host],
    labels: {
      __scheme__: protocol.slice(0, -1),
      __metrics_path__: `${pathname.replace(/\/$/, '')}/v1/peers/${id}/metrics`,
      __meta_arctic_peer_id: id,
      __meta_arctic_role: role,
      // Two members with one name must not write the same series.
      instance: members.some((other) => other.name === name && other.id < id) ? `${name} (${id})` : name,
    },
  }));
}

export function metricEndpoints(app: App, context: ApiContext): void {
  const { registry, views, log, options } = context;
  const registers = [registry];
  const gauge = (name: string, help: string, read: () => number) =>
    new Gauge({
      name,
      help,
      registers,
      collect() {
        this.set(read());
      },
    });

  new Gauge({
    name: 'arctic_info',
    help: "Always 1. The labels give the agent's version and peer ID.",
    labelNames: ['version', 'peer_id'],
    registers,
  }).set({ version: options.version, peer_id: context.identity.peerId }, 1);
  gauge('arctic_log_head', "Position of the newest event in this agent's log.", () => log.head);
  gauge('arctic_services', 'Number of services in the cluster, without the connections between sites.', () =>
    countServices(views),
  );
  gauge('arctic_routes', 'Number of routes in the cluster.', () => views.routes.size);
  gauge(
    'arctic_members',
    'Number of members in the cluster.',
    () => views.peers.list().filter(isMember).length,
  );
  gauge(
    'arctic_license_expiry_seconds',
    'License expiration time in seconds since the Unix epoch, or 0 without a license.',
    () => {
      const license = views.license();
      return license === undefined ? 0 : Date.parse(license.expires_at) / 1_000;
    },
  );
  new Gauge({
    name: 'arctic_peers',
    help: 'Number of peers in each state.',
    labelNames: ['state'],
    registers,
    collect() {
      const states = views.peers.list().map((peer) => peerResource(context, peer).state);
      for (const state of STATES) this.set({ state }, states.filter((one) => one === state).length);
    },
  });
  new Gauge({
    name: 'arctic_reconciler_applied',
    help: '1 if the reconciler has applied the desired state, otherwise 0.',
    labelNames: ['reconciler'],
    registers,
    collect() {
      for (const one of context.reconcilers.status()) {
        this.set({ reconciler: one.name }, one.state === 'applied' ? 1 : 0);
      }
    },
  });
  new Gauge({
    name: 'arctic_reconciler_consecutive_failures',
    help: 'Number of consecutive failed runs of the reconciler.',
    labelNames: ['reconciler'],
    registers,
    collect() {
      for (const one of context.reconcilers.status())
        this.set({ reconciler: one.name }, one.consecutive_failures);
    },
  });
  new Gauge({
    name: 'arctic_condition',
    help: 'Number of active problems for each health condition; 0 when healthy.',
    labelNames: ['code', 'severity'],
    registers,
    async collect() {
      // The engines' counters take the first slice of a scrape.
      await nextSlice();
      this.reset();
      const { findings, judged } = evaluate(factsOf(context));
      for (const { code, severity } of CONDITIONS) {
        if (judged.has(code))
          this.set(
            { code, severity },
            findings.filter((one) => one.code === code && one.severity === severity).length,
          );
      }
    },
  });
  new Gauge({
    name: 'arctic_service_verdict',
    help:
      'Current traffic state of each service whose entry is this host. The value is 1, and the ' +
      '`traffic` label gives the state: carried, direct (bypassed, NOT encrypted), refused ' +
      '(rejected), failed, or unknown.',
    labelNames: ['service', 'name', 'traffic', 'protocols', 'partial', 'cause', 'tcp_only'],
    registers,
    collect() {
      this.reset();
      const nowOf = servicesNow(context);
      for (const service of views.services.list()) {
        if (service.source_peer_id !== log.origin) continue;
        const { traffic, protocols, partial, cause, faults } = nowOf(service).verdict;
        this.set(
          {
            service: service.id,
            name: service.name,
            traffic,
            protocols,
            partial: String(partial),
            cause: cause ?? 'none',
            ...(faults[0]?.tcp_only && { tcp_only: 'true' }),
          },
          1,
        );
      }
    },
  });
  new Gauge({
    name: 'arctic_service_limited',
    help: 'Current bottleneck of each service. The value is 1, and a label names the bottleneck: `line` (the path), bandwidth_limit, cpu, application, idle, or unknown.',
    labelNames: ['service', 'name', 'direction', 'by'],
    registers,
    collect() {
      this.reset();
      for (const [service, now] of context.measurements.throughput())
        for (const direction of ['download', 'upload'] as const) {
          const by = now[direction].limited_by;
          this.set({ service, name: nameOfService(views, service), direction, by }, 1);
        }
    },
  });
  new Counter({
    name: 'arctic_traffic_outcome_total',
    help: "Number of a service's packets that Arctic did not carry, by outcome. For the outcome `failed`, the value counts connections instead of packets.",
    labelNames: ['service', 'name', 'side', 'outcome'],
    registers,
    collect() {
      this.reset();
      // Prometheus sees no increase in the first sample of a series, so the faults begin at 0.
      const { entries, exits } = relevantServices(views, context.log.origin);
      for (const [side, services] of [
        ['entry', entries],
        ['exit', exits],
      ] as const)
        for (const { id: service, name } of services)
          for (const outcome of FAULTS) this.inc({ service, name, side, outcome }, 0);
      for (const { service_id: service, side, outcome, count } of context.outcomes.totals())
        if (views.services.get(service as ServiceId))
          this.inc({ service, name: nameOfService(views, service), side, outcome }, count);
    },
  });
  new Counter({
    name: 'arctic_guard_spoofed_packets_total',
    help: 'Unencrypted packets that the guard dropped on arrival, because their source address must come through Arctic.',
    labelNames: ['interface'],
    registers,
    collect() {
      this.reset();
      for (const one of context.guardFacts().spoofed ?? [])
        this.inc({ interface: one.interface }, one.packets);
    },
  });
  new Counter({
    name: 'arctic_guard_blocked_packets_total',
    help: 'Packets that the guard kept off the default route, because their destination network has left a site.',
    labelNames: ['network'],
    registers,
    collect() {
      this.reset();
      for (const { cidr, packets } of context.guardFacts().blocked ?? [])
        this.inc({ network: cidr }, packets);
    },
  });
  new Counter({
    name: 'arctic_tunnel_tcp_connections_total',
    help: 'TCP connections that entered the tunnel to the peer at this host, and were not accelerated.',
    labelNames: ['peer', 'name'],
    registers,
    async collect() {
      // A failed reading leaves the last figures.
      const counts = await context.tunneledConnections?.().catch(() => undefined);
      if (counts === undefined) return;
      this.reset();
      for (const [peer, count] of counts)
        this.inc({ peer, name: views.peers.get(peer as PeerId)?.name ?? '' }, count);
    },
  });
  registerSilentSiteMetrics(context);
  registerSiteMetrics(context);
  const answers = new Counter({
    name: 'arctic_http_requests_total',
    help: 'Requests handled by the API.',
    labelNames: ['method', 'route', 'status'],
    registers,
  });
  const seconds = new Histogram({
    name: 'arctic_http_request_seconds',
    help: 'Time taken to handle an API request.',
    labelNames: ['method', 'route'],
    buckets: BUCKETS,
    registers,
  });

  app.addHook('onResponse', async (request, reply) => {
    // The pattern, not the path: ids would make a series each.
    const route = request.routeOptions.url ?? 'unknown';
    answers.inc({ method: request.method, route, status: String(reply.statusCode) });
    seconds.observe({ method: request.method, route }, reply.elapsedTime / 1_000);
  });

  async function scrape(_request: FastifyRequest, reply: FastifyReply) {
    const lines = exposition(await registry.getMetricsAsJSON(), unheardGateways(context));
    const body = await inSlices(largeBody(lines), clientGone(reply));
    return reply.type(registry.contentType).send(body);
  }
  app.get('/metrics', scrape);
  app.get('/v1/peers/:id/metrics', { schema: { params: PeerParams } }, (request, reply) => {
    // The gatekeeper has forwarded the requests for other members.
    if (request.params.id === context.identity.peerId) return scrape(request, reply);
    throw new ArcticError(
      'NOT_FOUND',
      `${request.params.id} is not a member of this cluster; see: arctic peers list`,
    );
  });
  app.get('/v1/metrics/targets', (request) => targetsOf(context, request));
}

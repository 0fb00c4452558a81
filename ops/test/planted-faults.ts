/** Deliberate faults of the product, each with the test that must fail on it. `npm run test:faults` (faults.ts) tries them. */

export interface PlantedFault {
  readonly name: string;
  /** The product's file, as a path from the root. */
  readonly file: string;
  /** Occurs exactly once in that file. */
  readonly text: string;
  /** Must compile and load. Types are not checked. */
  readonly replacement: string;
  /** The cheapest quick or slow test file that catches the fault. */
  readonly test: string;
}

export const PLANTED_FAULTS: readonly PlantedFault[] = [
  {
    name: 'tcp-returns-after-60-s',
    file: 'src/engines/tproxy/outages.ts',
    text: 'const CALM_LEAST = 5_000;',
    replacement: 'const CALM_LEAST = 60_000;',
    test: 'test/unit/engines/tproxy/outages.test.ts',
  },
  {
    name: 'a-frozen-agent-reads-as-carried',
    file: 'src/agent/time-watch.ts',
    text: 'const MIN_PAUSE_MS = 5_000;',
    replacement: 'const MIN_PAUSE_MS = 500_000;',
    test: 'test/unit/projections/periods.test.ts',
  },
  {
    name: 'no-condition-is-recorded',
    file: 'src/agent/condition-watch.ts',
    text: 'if (events.length > 0) write(events);',
    replacement: '',
    test: 'test/simulation/cluster/seeds.test.ts',
  },
  {
    name: 'metric-always-says-carried',
    file: 'src/api/handlers/metrics.ts',
    text: 'nowOf(service).verdict',
    replacement: "{ ...nowOf(service).verdict, traffic: 'carried' }",
    test: 'test/simulation/cluster/seeds.test.ts',
  },
  {
    name: 'usage-by-client-is-empty',
    file: 'src/api/traffic/measurements.ts',
    text: '...(await inSlices(work, clientGone(reply))) }',
    replacement: "...(await inSlices(work, clientGone(reply))), ...(by === 'client' && { rows: [] }) }",
    test: 'test/unit/api/measurements.test.ts',
  },
  {
    name: 'no-witness-is-asked-in-the-background',
    file: 'src/gossip/machine/local-witness.ts',
    text: 'if (due.length === 0 || !isHashed()) return;',
    replacement: 'return;',
    test: 'test/unit/events/local-witness.test.ts',
  },
  {
    name: 'conntrack-is-not-swept',
    file: 'src/reconcilers/iptun.ts',
    text: 'await forgetMisled(kernel, now);',
    replacement: '',
    test: 'test/kernel/iptun/connection-tracking.test.ts',
  },
  {
    name: 'verdict-ignores-the-fallback',
    file: 'projections/verdict/verdict.ts',
    text: 'switched?.skipped === undefined ? null',
    replacement: 'true ? null',
    test: 'test/simulation/cluster/seeds.test.ts',
  },
  {
    name: 'sound-uplink-is-blamed-with-its-sibling',
    file: 'src/health/conditions/uplinks.ts',
    text: '(one) => isDown(one) && !one.standby',
    replacement: '(one, _, all) => all.some(isDown) && !one.standby',
    test: 'test/unit/health/conditions.test.ts',
  },
  {
    name: 'no-failover',
    file: 'src/desired-state/choose-exit.ts',
    text: 'for (const exit of exits)',
    replacement: 'for (const exit of exits.slice(0, 1))',
    test: 'test/unit/agent/failover.test.ts',
  },
  {
    name: 'successor-loses-its-role',
    file: 'src/commands/admission-terms.ts',
    text: "command.role ?? old?.role ?? 'full'",
    replacement: "command.role ?? 'full'",
    test: 'test/unit/gossip/admission-terms.test.ts',
  },
  {
    name: 'service-events-of-a-limited-member-count',
    file: 'events/roles/standing.ts',
    text: "if (limited === 'record') return limited;",
    replacement: "if (limited === 'record') return limited; if (type.startsWith('service.')) return 'fact';",
    test: 'test/unit/events/standing.test.ts',
  },
  {
    name: 'drift-is-not-recorded',
    file: 'src/reconcilers/journal.ts',
    text: "this.#event('drift.found', {",
    replacement: 'void ({',
    test: 'test/unit/reconcilers/runner.test.ts',
  },
  {
    name: 'guard-lets-udp-pass',
    file: 'src/rules/guard/table.ts',
    text: "compare('!=', '06'), jumpTo('on_link')",
    replacement: "compare('!=', '06'), accept",
    test: 'test/kernel/reconcilers/guard-marks.test.ts',
  },
  {
    name: 'limited-member-sets-up-an-interface',
    file: 'src/commands/site-rights.ts',
    text: "data['requires_interface'] ?? (opens && service?.requires_interface)",
    replacement: 'opens && service?.requires_interface',
    test: 'test/unit/commands/site-rights.test.ts',
  },
  {
    name: 'audit-verify-accepts-a-changed-time',
    file: 'events/audit/verify.ts',
    text: 'prefix.time !== timeText(body.hlc)',
    replacement: 'false',
    test: 'test/unit/events/audit-forgeries.test.ts',
  },
  {
    name: 'limit-asks-the-versions-of-limited-members',
    file: 'src/commands/roles.ts',
    text: ' && departures.length === 0 && role === undefined',
    replacement: ' && departures.length === 0',
    test: 'test/unit/commands/roles.test.ts',
  },
  {
    name: 'port-asks-the-version-of-the-exit',
    file: 'src/commands/peers.ts',
    text: "type === 'peer.ports_set' ? entriesOf(views, id) : [peer]",
    replacement: '[peer]',
    test: 'test/unit/commands/peers.test.ts',
  },
  {
    name: 'dead-peer-is-named-late',
    file: 'src/gossip/machine/membership.ts',
    text: 'silence.review(link);',
    replacement: '',
    test: 'test/simulation/silence.test.ts',
  },
  {
    name: 'returned-exit-is-found-late',
    file: 'src/agent/waiting-flows.ts',
    text: 'lost.start();',
    replacement: '',
    test: 'test/simulation/cluster/returned-exit.test.ts',
  },
  {
    name: 'guard-forgets-a-lost-network',
    file: 'src/desired-state/inner-networks.ts',
    text: 'known.filter((old) => !isGivenUp(old))',
    replacement: 'known.filter(() => false)',
    test: 'test/unit/agent/inner-networks.test.ts',
  },
  {
    name: 'the-shortcut-outlasts-a-new-route',
    file: 'src/rules/shared/unrouted.ts',
    text: "dest: rangesOf(family, 'dest')",
    replacement: 'dest: []',
    test: 'test/e2e/leaks/seeds.test.ts',
  },
  {
    name: 'guard-lets-an-expected-flow-pass',
    file: 'src/rules/guard/known-clients.ts',
    text: '...matchCtStatus({ expected: true }),',
    replacement: '...matchCtStatus({ expected: true }), ...matchCtStatus({ expected: false }),',
    test: 'test/e2e/leaks/ways-out.test.ts',
  },
  {
    name: 'guard-passes-replies-to-a-lost-address',
    file: 'src/rules/guard/lost-addresses.ts',
    text: '...matchCtLabel(LABEL.dial, false),',
    replacement: '',
    test: 'test/kernel/reconcilers/lost-address.test.ts',
  },
  {
    name: 'limited-member-shows-the-networks-of-others',
    file: 'projections/desired/kept-sources.ts',
    text: 'views.peers.get(site)?.role === undefined',
    replacement: 'views.peers.get(site) !== undefined',
    test: 'test/unit/commands/keep-source.test.ts',
  },
  {
    name: 'hub-passes-on-any-source',
    file: 'src/rules/tunnel/kept-sources.ts',
    text: '...shown.ifSource(withhold)',
    replacement: '...shown.ifSource(accept)',
    test: 'test/e2e/services/keep-source.test.ts',
  },
  {
    name: 'a-chain-passes-with-another-hash-than-its-pin',
    file: 'src/gossip/machine/pinned-chain.ts',
    text: 'reached.hash === end.hash',
    replacement: 'true',
    test: 'test/unit/gossip/parts.test.ts',
  },
  {
    name: 'a-command-takes-the-network-of-another-site',
    file: 'src/commands/execute.ts',
    text: 'events.some(mayGrant)',
    replacement: 'events.every(mayGrant)',
    test: 'test/unit/commands/offices-drawn.test.ts',
  },
  {
    name: 'a-standby-gateway-answers-in-plaintext',
    file: 'src/rules/guard/table.ts',
    text: 'desired.partner_sources ?? []',
    replacement: '[]',
    test: 'test/e2e/topologies/gateway-pair.test.ts',
  },
  {
    name: 'a-bundle-with-lost-events-verifies',
    file: 'cli/audit/verify-bundle.ts',
    text: '...lossFaults(losses, period, name), ',
    replacement: '',
    test: 'test/unit/events/local-witness.test.ts',
  },
  {
    name: 'a-failed-pass-on-the-exit-is-ignored',
    file: 'projections/verdict/verdict.ts',
    text: "counted || cause === 'pass_failed'",
    replacement: 'counted',
    test: 'test/unit/api/verdicts.test.ts',
  },
  {
    name: 'icmp-errors-leave-towards-a-lost-lan',
    file: 'src/rules/guard/inner-networks.ts',
    text: "...matchCtState('related'), drop]",
    replacement: "...matchCtState('related')]",
    test: 'test/kernel/reconcilers/guard-marks.test.ts',
  },
  {
    name: 'a-route-does-not-follow-its-site',
    file: 'projections/desired/route-index.ts',
    text: 'if (!matches.has(old)) yield',
    replacement: 'if (matches.size === 0) yield',
    test: 'test/simulation/cluster/sites.test.ts',
  },
  {
    name: 'which-answers-with-the-old-networks-of-a-site',
    file: 'projections/sites/matches.ts',
    text: 'known?.sites === sites &&',
    replacement: 'known?.sites.all.length === sites.all.length &&',
    test: 'test/simulation/cluster/sites.test.ts',
  },
];

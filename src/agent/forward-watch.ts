/** Follows whether this host's firewall lets any client through. `doctor` makes the same check, with every route. */

import { namedExits } from '../../projections/desired/relevant.ts';
import { matchesOf } from '../../projections/sites/matches.ts';
import type { Views } from '../../projections/views.ts';
import { observed } from '../desired-state/observed.ts';
import type { KernelFacts } from '../health/facts.ts';
import type { FirewallDeps } from '../host/firewall/reader.ts';
import { type Configuration, type SurveyOptions, surveyFirewall } from '../host/firewall/survey.ts';
import type { Kernel } from '../kernel/contract.ts';
import { recurring } from '../scheduling/recurring.ts';
import { createTimeShare, type TimeShare } from '../scheduling/time-share.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';

export interface ForwardWatchDeps extends FirewallDeps {
  readonly kernel: FirewallDeps['kernel'] & Pick<Kernel, 'watch'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly views: Views;
  readonly logger: Record<'debug', (fields: object, text: string) => void>;
}

const POLL_MS = 2_000;
/** A check dates an outage, so it follows another program's commit at once. One reload makes several commits within this time. */
const SETTLE_MS = 100;
/** iptables-legacy and the interfaces change without a new generation of the ruleset. */
const RECHECK_MS = 60_000;
/** The polls take at most this share of the time. The commits of other programs have as much, so that no poll delays their check. */
const CHECK_SHARE = 1 / 200;
/** On a busy host a check takes long, and the share alone would delay the alarm by minutes. */
const MAX_REST_MS = 20_000;
/** For each side. Every route is evaluated against every rule. */
const MAX_ROUTES = 8;

function configurationOf(views: Views, local: PeerId): Configuration {
  const self = views.peers.get(local);
  const routesOn = (side: 'entry' | 'exit') =>
    views.services
      .list()
      .values()
      .filter((one) => (side === 'entry' ? one.source_peer_id === local : namedExits(one).includes(local)))
      .flatMap(({ id }) => matchesOf(views, id))
      .take(MAX_ROUTES)
      .map((route) => ({ ...route, side }));
  return {
    name: self?.name,
    appliesForwardRules: self?.forward_rules === 'apply',
    siteNetworks: self?.site_id === undefined ? undefined : (self.client_networks ?? []),
    routes: [...routesOn('entry'), ...routesOn('exit')],
    hasEntryRoutes: true,
  };
}

export function createForwardWatch(
  local: PeerId,
  options: Pick<SurveyOptions, 'ports' | 'parentInterface'>,
  { kernel, clock, views, logger }: ForwardWatchDeps,
) {
  const ofPolls = createTimeShare(CHECK_SHARE, MAX_REST_MS);
  const ofCommits = createTimeShare(CHECK_SHARE, MAX_REST_MS);
  const found = observed<Pick<KernelFacts, 'obstacles' | 'closed'>>({ obstacles: [] });
  let unwatch: (() => void) | undefined;
  let cancel: (() => void) | undefined;
  let last = { inputs: [] as readonly unknown[], at: Number.NEGATIVE_INFINITY };
  let turn: Promise<void> | undefined;

  async function check(share: TimeShare): Promise<void> {
    const inputs = [await kernel.nft.generation(), views.services.list(), views.peers.list()];
    const at = clock.monotonic();
    if (inputs.every((one, index) => one === last.inputs[index]) && at - last.at < RECHECK_MS) return;
    last = { inputs, at };
    const configuration = configurationOf(views, local);
    const survey =
      configuration.routes.length > 0
        ? await surveyFirewall({ ...options, configuration: async () => configuration }, { kernel, clock })
        : undefined;
    const { closed = [], kernel: { obstacles = [] } = {} } = survey ?? {};
    found.set(closed.length > 0 ? { obstacles, closed } : { obstacles: [] });
    share.spend(at, clock.monotonic() - at);
  }
  function look(share: TimeShare): void {
    if (clock.monotonic() < share.restUntil()) return;
    turn ??= check(share)
      .catch((error: unknown) => logger.debug({ err: error }, 'could not check the firewall'))
      .finally(() => {
        turn = undefined;
      });
  }
  const poll = recurring(clock, POLL_MS, () => look(ofPolls));

  return {
    /** Has no obstacle while some client gets through in each direction. */
    found,
    start(): void {
      poll.start();
      unwatch = kernel.watch(({ subsystem }) => {
        if (subsystem !== 'nftables') return;
        cancel ??= clock.after(SETTLE_MS, async () => {
          // A check that is under way may have read the former rules.
          await turn;
          cancel = undefined;
          if (unwatch) look(ofCommits);
        });
      });
    },
    async stop(): Promise<void> {
      poll.stop();
      unwatch?.();
      unwatch = undefined;
      cancel?.();
      await turn;
    },
  };
}

/** The conditions under which a peer answers but changes are delayed: full disks, lag and wrong clocks. */
import { lossText } from '../../../events/text/describe.ts';
import { MAX_SKEW_MS } from '../../../events/time/hlc.ts';
import type { Condition } from '../contract.ts';
import { ofPeers, ofPeersWith } from './of-peers.ts';

const SKEW_NOTICE_MS = 5_000;
/** Events a peer may lag before it is worth a word; a round of gossip carries more. */
const LAG_NOTICE = 1_000;

/** A loss cannot be mended, so its condition ends by itself. The history and every export keep it. */
const LOSS_NOTICE_MS = 7 * 86_400_000;

const seconds = (ms: number): string => `${(Math.abs(ms) / 1000).toFixed(1)} s`;

export const REPLICATION_CONDITIONS: readonly Condition[] = [
  {
    code: 'peer-unwritable',
    severity: 'critical',
    area: 'peers',
    summary: 'A peer cannot store changes.',
    symptoms: ['Applied state does not match the database'],
    dependsOn: ['peer-unreachable'],
    detect: ofPeersWith('unwritable', ({ name, unwritable }) =>
      unwritable
        ? {
            text: `peer ${name} cannot write its event log, so changes and revoked credentials do not take effect there.`,
            remedy: `Free disk space on ${name}, or run 'arctic doctor' there. The peer then catches up by itself.`,
          }
        : undefined,
    ),
  },
  {
    code: 'replication-stalled',
    severity: 'warning',
    area: 'peers',
    summary: 'A peer answers, but changes do not pass between it and this host.',
    symptoms: ['Applied state does not match the database'],
    dependsOn: [
      'peer-unreachable',
      'peer-unwritable',
      'peer-clock-skew',
      'peer-changes-held',
      'own-history-forked',
      'peer-forked',
      'removal-disputed',
    ],
    detect: ofPeersWith('stalled', ({ name, stalled }) => {
      if (stalled == null) return undefined;
      const [behind, ahead] =
        stalled.behind === 'peer' ? [`peer ${name}`, 'this host'] : ['this host', `peer ${name}`];
      return {
        text: `${behind} has lacked changes that ${ahead} holds for ${Math.round(stalled.ms / 1000)} s, although heartbeats pass.`,
        remedy:
          `Run 'arctic doctor' on ${name}, and look for refused events in the agent's log on ${behind}. ` +
          'Check that large packets pass in both directions. Upgrade an agent older than v1.6.0.',
      };
    }),
  },
  {
    code: 'peer-lagging',
    severity: 'warning',
    area: 'peers',
    summary: 'A peer lags far behind the log.',
    symptoms: ['Applied state does not match the database'],
    dependsOn: ['peer-unreachable', 'peer-pending'],
    detect: ofPeers(({ name, lag }) =>
      lag < LAG_NOTICE
        ? undefined
        : {
            text: `peer ${name} lacks ${lag} events.`,
            remedy: "'arctic cluster sync' starts a gossip round; if the lag remains, read the peer's log.",
          },
    ),
  },
  {
    code: 'peer-clock-skew',
    severity: 'critical',
    area: 'clock',
    summary: "A peer's clock is off by more than 60 s; its changes are held back.",
    symptoms: ['Peers cannot communicate'],
    dependsOn: [],
    detect: ofPeers(({ name, clockSkewMs }) =>
      clockSkewMs === null || Math.abs(clockSkewMs) <= MAX_SKEW_MS
        ? undefined
        : {
            text: `the clock of ${name} is ${seconds(clockSkewMs)} ${clockSkewMs > 0 ? 'ahead of' : 'behind'} this host's; changes from the host that is ahead are held back.`,
            remedy:
              "Correct the wrong clock ('timedatectl', 'chronyc tracking') and synchronise both with NTP.",
          },
    ),
  },
  {
    code: 'peer-changes-held',
    severity: 'critical',
    area: 'clock',
    summary: "A peer's clock was ahead when it made its newest changes; they are held back.",
    symptoms: ['Peers cannot communicate'],
    dependsOn: ['peer-clock-skew'],
    detect: ofPeers(({ id, name, changesHeldUntil }) =>
      changesHeldUntil === undefined
        ? undefined
        : {
            text: `the newest changes made on ${name} are dated in the future, so they are held back here until ${changesHeldUntil}, together with its later changes.`,
            remedy:
              'Make changes on another member until then. If that is too long, replace the peer: run ' +
              `'arctic peers delete ${id}', bootstrap that host again, and add it.`,
          },
    ),
  },
  {
    code: 'peer-clock-off',
    severity: 'warning',
    area: 'clock',
    summary: "A peer's clock is off by more than 5 s.",
    symptoms: [],
    dependsOn: ['peer-clock-skew'],
    detect: ofPeers(({ name, clockSkewMs }) =>
      clockSkewMs === null || Math.abs(clockSkewMs) <= SKEW_NOTICE_MS
        ? undefined
        : {
            text: `the clock of ${name} is ${seconds(clockSkewMs)} ${clockSkewMs > 0 ? 'ahead of' : 'behind'} this host's.`,
            remedy: 'Synchronise both clocks with NTP; beyond 60 s changes are held back.',
          },
    ),
  },
  {
    code: 'local-events-lost',
    severity: 'warning',
    area: 'peers',
    summary: 'This host has lost local events that a peer had witnessed.',
    symptoms: [],
    dependsOn: [],
    detect: ({ losses, now }) =>
      losses
        ?.filter(({ until }) => now - Date.parse(until) < LOSS_NOTICE_MS)
        .map((loss) => ({
          subject: loss.until,
          ...(loss.restored && { severity: 'info' as const }),
          text: `this host ${lossText(loss)}.`,
          remedy:
            `${loss.restored ? '' : 'Find out who reverted or changed its disk. '}Outages, drift and uses of credentials in that time are unknown. ` +
            "Keep a copy of the former database if there is one: 'arctic events list --db FILE' reads it. This finding ends after 7 days.",
        })),
  },
];

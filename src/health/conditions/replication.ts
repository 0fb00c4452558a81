/** The conditions under which a peer answers but changes are delayed: full disks, lag and wrong clocks. */

import { lossText } from '../../../events/text/describe.ts';
import { asFullMember, asOperator, asRoot, on, step } from '../../vocabulary/remedy.ts';
import { MAX_SKEW_MS } from '../../vocabulary/time/hlc.ts';
import type { Condition } from '../contract.ts';
import type { Facts } from '../facts.ts';
import { doctorOn, readLog, SYNC_CLOCK } from '../steps.ts';
import { ofContacts, ofPeers, ofPeersWith } from './of-peers.ts';

const SKEW_NOTICE_MS = 5_000;
/** Events a peer may lag before it is worth a word; a round of gossip carries more. */
const LAG_NOTICE = 1_000;

/** A loss cannot be mended, so its condition ends by itself. The history and every export keep it. */
const LOSS_NOTICE_MS = 7 * 86_400_000;

const seconds = (ms: number): string => `${(Math.abs(ms) / 1000).toFixed(1)} s`;

/** A majority of the clocks shows which one is wrong. Without one, it may be either. */
const clockDiffers = (limitMs: number, effect: string) => (facts: Facts) => {
  const known = facts.peers?.flatMap(({ clockSkewMs }) => clockSkewMs ?? []) ?? [];
  const isMajority = (skewMs: number): boolean =>
    2 * [0, ...known].filter((one) => Math.abs(one - skewMs) <= limitMs).length > known.length + 1;
  const isOwnRight = isMajority(0);
  return ofPeers(({ name, clockSkewMs }) => {
    if (clockSkewMs === null || Math.abs(clockSkewMs) <= limitMs) return undefined;
    const both = [SYNC_CLOCK, on(name, { ...SYNC_CLOCK, text: 'Do the same for the peer.' })];
    return {
      text: `the clock of ${name} is ${seconds(clockSkewMs)} ${clockSkewMs > 0 ? 'ahead of' : 'behind'} this host's. ${effect}`,
      steps: isOwnRight
        ? [on(name, SYNC_CLOCK)]
        : isMajority(clockSkewMs)
          ? [{ ...SYNC_CLOCK, text: "This host's clock differs from that of most members. Turn on NTP." }]
          : both,
    };
  })(facts);
};

export const REPLICATION_CONDITIONS: readonly Condition[] = [
  {
    code: 'peer-unwritable',
    severity: 'critical',
    area: 'peers',
    summary: 'A peer cannot write its event log, usually because its disk is full.',
    symptoms: ['Applied state does not match the database'],
    detect: ofPeersWith('unwritable', ({ name, unwritable }) =>
      unwritable
        ? {
            text: `peer ${name} cannot write its event log, so that peer does not apply new changes. Revoked credentials may still work on it.`,
            steps: [
              on(name, asRoot('Free some disk space. The peer then catches up automatically.')),
              { ...doctorOn(name), text: 'If the disk is not full, look for another cause.' },
            ],
          }
        : undefined,
    ),
  },
  {
    code: 'replication-stalled',
    severity: 'warning',
    area: 'peers',
    summary:
      'A peer responds, but configuration changes are not replicating between that peer and this host.',
    symptoms: ['Applied state does not match the database'],
    detect: ofPeersWith('stalled', ({ name, stalled }) => {
      if (stalled == null) return undefined;
      const [behind, ahead] =
        stalled.behind === 'peer' ? [`peer ${name}`, 'this host'] : ['this host', `peer ${name}`];
      return {
        text: `${behind} has been missing changes from ${ahead} for ${Math.round(stalled.ms / 1000)} s, although heartbeats still arrive.`,
        steps: [
          doctorOn(name),
          {
            ...readLog("Look for refused events in the agent's log."),
            host: stalled.behind === 'peer' ? name : null,
          },
          step('Check that large packets pass in both directions (path MTU).'),
        ],
      };
    }),
  },
  {
    code: 'peer-lagging',
    severity: 'warning',
    area: 'peers',
    summary: 'A peer is at least 1,000 events behind this host.',
    symptoms: ['Applied state does not match the database'],
    detect: ofContacts(({ name, lag, reasonCode }) =>
      // Without a report on the peer, its lag is unknown.
      lag < LAG_NOTICE || reasonCode === 'unreported'
        ? undefined
        : {
            text: `peer ${name} is ${lag} events behind.`,
            steps: [
              asOperator('Synchronize now.', 'arctic cluster sync'),
              on(name, readLog("If the peer does not catch up, read its agent's log.")),
            ],
          },
    ),
  },
  {
    code: 'peer-clock-skew',
    severity: 'critical',
    area: 'clock',
    summary: 'The clocks of this host and a peer differ by more than 60 s, which delays changes.',
    symptoms: ['Peers cannot communicate'],
    detect: clockDiffers(
      MAX_SKEW_MS,
      'Configuration changes from the host whose clock is ahead take effect late.',
    ),
  },
  {
    code: 'peer-changes-held',
    severity: 'critical',
    area: 'clock',
    summary:
      "A peer made changes while its clock was ahead. Other hosts do not apply those changes until their own clocks reach the changes' timestamps.",
    symptoms: ['Peers cannot communicate'],
    detect: ofPeers(({ id, name, changesHeldUntil }) =>
      changesHeldUntil === undefined
        ? undefined
        : {
            text: `the newest changes made on ${name} are dated in the future, so this host delays them and all later changes from ${name} until ${changesHeldUntil}.`,
            steps: [
              step('Until that time, make your changes on another member.'),
              asFullMember(
                'If you cannot wait that long, remove the peer, bootstrap it again, and add it back to the cluster.',
                `arctic peers delete ${id}`,
              ),
            ],
          },
    ),
  },
  {
    code: 'peer-clock-off',
    severity: 'warning',
    area: 'clock',
    summary: 'The clocks of this host and a peer differ by more than 5 s.',
    detect: clockDiffers(
      SKEW_NOTICE_MS,
      'If the clocks differ by more than 60 s, configuration changes take effect late.',
    ),
  },
  {
    code: 'local-events-lost',
    severity: 'warning',
    area: 'peers',
    summary:
      "Some of this host's local events are missing from its log. A signed record on a peer proves that those events existed.",
    detect: ({ losses, now }) =>
      losses
        ?.filter(({ until }) => now - Date.parse(until) < LOSS_NOTICE_MS)
        .map((loss) => ({
          subject: loss.until,
          ...(loss.restored && { severity: 'info' as const }),
          text: `this host ${lossText(loss)}.`,
          steps: [
            ...(loss.restored ? [] : [step("Find out who reverted or modified this host's disk.")]),
            asRoot(
              "The missing events recorded this host's outages, drift and credential use, and no other host " +
                'has them. If you have a copy of the old database, keep it, because you can still read the ' +
                'events from that copy.',
              'arctic events list --db FILE',
            ),
            step('This condition clears after 7 days.'),
          ],
        })),
  },
];

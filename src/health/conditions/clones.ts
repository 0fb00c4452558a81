import type { Condition } from '../contract.ts';

const NEW_IDENTITY =
  "stop its agent, delete arctic.db and peer.key in its DATA_DIR, and run 'arctic setup' there";

export const CLONE_CONDITIONS: readonly Condition[] = [
  {
    code: 'host-is-clone',
    severity: 'critical',
    area: 'peers',
    summary: 'This host is a clone of a running peer.',
    symptoms: ['Nothing can be changed on this host', 'Peers cannot communicate'],
    dependsOn: [],
    detect: ({ clones }) =>
      clones &&
      (clones.original === undefined
        ? []
        : [
            {
              text: `this host is a clone: the original answered at ${clones.original} with the same key. The clone carries no traffic and accepts no changes.`,
              remedy: `To make the clone a new peer, ${NEW_IDENTITY}. To replace the original, stop the original and restart this agent.`,
            },
          ]),
  },
  {
    code: 'host-has-clone',
    severity: 'warning',
    area: 'peers',
    summary: 'Another host runs with the key of this peer.',
    symptoms: [],
    dependsOn: [],
    detect: ({ clones }) =>
      clones &&
      (clones.clone === undefined
        ? []
        : [
            {
              text: `a clone of this host runs at ${clones.clone}. It is inactive, but takes over if it restarts while this agent is down.`,
              remedy: `Give the clone its own identity: ${NEW_IDENTITY}.`,
            },
          ]),
  },
];

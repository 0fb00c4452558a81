import { asRoot, on, step } from '../../vocabulary/remedy.ts';
import type { Condition } from '../contract.ts';
import { of } from './of-facts.ts';

const NEW_IDENTITY = asRoot(
  'To give the clone its own identity, stop its agent, delete arctic.db and peer.key in its DATA_DIR, and set it up again.',
  'arctic setup',
);

export const CLONE_CONDITIONS: readonly Condition[] = [
  {
    code: 'host-is-clone',
    severity: 'critical',
    area: 'peers',
    summary: 'This host is a copy of a running peer, such as a cloned virtual machine, and has the same key.',
    symptoms: ['Nothing can be changed on this host', 'Peers cannot communicate'],
    detect: of(
      'clones',
      ({ original }) =>
        original !== undefined && {
          text: `this host is a clone: the original runs at ${original} with the same key. The clone carries no traffic and accepts no changes.`,
          steps: [
            NEW_IDENTITY,
            step(
              'To use this clone in place of the original host, stop the original host and then restart this agent.',
            ),
          ],
        },
    ),
  },
  {
    code: 'host-has-clone',
    severity: 'warning',
    area: 'peers',
    summary: "Another host, such as a cloned virtual machine, is using this host's private key.",
    detect: of(
      'clones',
      ({ clone }) =>
        clone !== undefined && {
          text: `a clone of this host runs at ${clone}. The clone is inactive. If the clone restarts while this host's agent is down, the clone takes this host's place.`,
          steps: [on('the clone', NEW_IDENTITY)],
        },
    ),
  },
];

import t from 'tap';
import { atDesk } from './desk.ts';

const COMMANDS = [
  [0, 'sites create hq --networks 10.91.1.0/24'],
  [0, 'sites create london --networks 10.91.2.0/24'],
  [0, 'sites connect'],
  [2, 'sites create rome --networks 10.91.0.0/16'],
  [0, 'sites create rome --networks 10.91.3.0/24'],
  [0, 'sites update rome --networks 10.91.30.0/24 --dry-run'],
  [0, 'sites update rome --add-networks 10.91.30.0/24'],
  [0, 'sites update london --add-local-networks 10.91.99.0/24'],
  [0, 'sites list'],
  [0, 'which 10.91.30.7 --peer london'],
  [0, 'sites connect --branches-reach hub'],
  [0, 'which 10.91.30.7 --peer london'],
  [0, 'peers delete rome --yes'],
  [0, 'sites list'],
  [0, 'sites delete rome --yes'],
  [0, 'routes list'],
  [0, 'which 10.91.30.7'],
  [2, 'sites release 10.91.0.0/16'],
  [0, 'sites release 10.91.30.0/24 --yes'],
];

t.test('the life of a site', (t) =>
  atDesk(t, 'limited', async ({ show, settle, snapshot }) => {
    for (const [code, line] of COMMANDS) {
      t.equal((await show('hq', line)).code, code, line);
      await settle();
    }
    snapshot('traffic/sites');
  }),
);

/** The notes that commands print about routes and services. The tests on real hosts assert the same facts as JSON. */

import t from 'tap';
import { atDesk } from './desk.ts';

const COMMANDS = [
  'services create --name web --target-peer london --no-standby',
  'routes add --service web --priority 1 --dest-cidr 10.91.2.0/24 --protocol tcp --ports 445,22',
  'services reverse web',
  'services reverse web',
  'routes update 1 --service web --protocol any --ports=',
  'routes add --service web --priority 1 --dest-cidr 0.0.0.0/0 --except 192.0.2.0/24',
  'which 192.0.2.1',
  'which 169.254.7.2',
  'routes add --service web --priority 1 --dest-cidr 10.0.0.0/8 --include-local',
];

t.test('the notes of routes and services', (t) =>
  atDesk(t, 'full', async ({ show, settle, snapshot }) => {
    for (const line of COMMANDS) {
      t.equal((await show('hq', line)).code, 0, line);
      await settle();
    }
    snapshot('traffic/routes');
  }),
);

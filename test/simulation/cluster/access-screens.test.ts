import t from 'tap';
import { atDesk } from './desk.ts';

const COMMANDS = [
  [0, 'sites create hq --networks 10.91.1.0/24'],
  [0, 'sites create london --networks 10.91.2.0/24'],
  [0, 'sites create rome --networks 10.91.3.0/24'],
  [0, 'sites connect'],
  [2, 'routes update 1 --service rome-hq --ports 443 --dry-run'],
  [0, 'access deny --from 10.91.2.128/25 --to all --dry-run'],
  [0, 'access deny --from 10.91.2.128/25 --to all --reason tills'],
  [0, 'access allow --from 10.91.2.128/25 --to 10.91.1.9 --protocol tcp --ports 443'],
  [0, 'which 10.91.1.9 --peer london --from 10.91.2.130'],
  [0, 'which 10.91.1.9 --peer london --from 10.91.2.130 --port 443'],
  [0, 'access delete 2 --dry-run'],
  [1, 'access deny --from londn --to hq'],
  [0, 'access deny --from rome --to hq,internet --ports 25'],
  [0, 'replay --diff-with 8s --projection cluster'],
  [0, 'sites connect --branches-reach hub'],
  [0, 'access list'],
  [0, 'which 10.91.1.9 --peer rome --port 25 --at now'],
  [0, 'which 10.91.1.9 --from 10.91.2.130 --port 443 --since 1h'],
  [0, 'which 10.91.2.9 --from 10.77.0.2 --protocol udp'],
  [0, 'history 10.91.1.9'],
  [0, 'history --site rome'],
  [0, 'access deny --from branches --to hq --ports 23'],
  [0, 'sites delete rome --yes'],
  [0, 'access delete 5'],
  [2, 'access deny --from 10.91.2.130 --to hq'],
  [0, 'access block --from 10.91.2.130 --to all,internet --dry-run'],
  [0, 'sites update london --groups tills=10.91.2.0/26'],
  [0, 'access deny --from tills --to hq --log-only --expires 2026-06-01T12:00Z'],
  [0, 'which 10.91.1.9 --from 10.91.2.9 --port 22'],
  [0, 'access list'],
  [0, 'access log'],
  [0, 'access enforce 6 --dry-run'],
  [0, 'access enforce 6'],
  [0, 'sites update london --groups guests=10.91.2.64/26'],
];

t.test('the life of access rules', (t) =>
  atDesk(t, 'limited', async ({ show, settle, snapshot }) => {
    for (const [code, line] of COMMANDS) {
      t.equal((await show('hq', line)).code, code, line);
      await settle();
    }
    t.match((await show('london', 'access delete 1')).stderr, /limited member/);
    snapshot('traffic/access');
  }),
);

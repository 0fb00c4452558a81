import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { bootMachines } from '../manual/machines.ts';
import { connectOffices, OFFICES } from './offices.ts';

t.setTimeout(900_000);

t.test('Enter alone connects the offices', { timeout: 900_000 }, async (t) => {
  const lab = await createLab({ sites: true, agents: OFFICES });
  t.teardown(() => lab.destroy());
  const { run, type } = await bootMachines(lab, {});
  const sh = async (office: string, script: string) => (await run(office, script)).stdout;
  await connectOffices(t, lab, {
    type,
    sh,
    // The host keeps forwarding without its agent. test/e2e/package/offices.long.test.ts powers it off.
    stop: (office) => sh(office, 'kill -KILL $(cat /opt/tillered/agent.pid)'),
    start: (office) => sh(office, 'systemctl start arctic'),
  });
});

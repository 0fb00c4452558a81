/** The README's commands connect three sites. The witnesses are the clients, the servers, and a capture at the provider. */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { createLab } from '../../ops/lab/lab.ts';
import { lanHostOf } from '../../ops/lab/topology.ts';
import { bootMachines } from './manual/machines.ts';
import { eventually } from './scenes/cluster.ts';
import { watchOffices } from './setup/offices.ts';

const SITES = ['hq', 'paris', 'rome'];

t.test('three connected sites', { timeout: 300_000 }, async (t) => {
  const lab = await createLab({ sites: true, agents: SITES });
  t.teardown(() => lab.destroy());
  const { run } = await bootMachines(lab, {});
  const sh = async (site: string, script: string) => (await run(site, script)).stdout;
  const { addressesOf, probe, allReach, capture } = await watchOffices(t, lab, SITES);
  const [hq, paris, rome] = SITES.map((site) => lanHostOf(SITES, site));

  await sh('hq', 'arctic setup --unattended --connect-sites --name hq');
  const before = capture.output().length;
  for (const site of SITES.slice(1)) {
    const { token } = JSON.parse(await sh('hq', 'arctic peers invite --json'));
    await sh(site, `arctic setup --unattended --name ${site} --join ${token}`);
  }
  const romeNetwork = addressesOf('rome')[0].replace(/1$/, '0');
  await eventually('paris has heard of rome', async () =>
    (await sh('paris', 'nft list ruleset')).includes(romeNetwork),
  );
  await allReach(SITES, 'TCP, UDP and ping in both families');

  const [sent, fetched] = [join(lab.directory, 'file'), join(lab.directory, 'fetched')];
  writeFileSync(sent, randomBytes(8 << 20));
  lab.spawn(rome, ['python3', '-m', 'http.server', '--directory', lab.directory, '8000']);
  const url = `http://${addressesOf(rome)[0]}:8000/file`;
  await lab.exec(paris, [
    'curl',
    '-fsS',
    '--retry',
    '30',
    '--retry-delay',
    '1',
    '--retry-connrefused',
    '-o',
    fetched,
    url,
  ]);
  t.ok(readFileSync(fetched).equals(readFileSync(sent)), 'a file passes the hub unchanged');

  await sh('hq', 'arctic access deny --from branches --to hq --ports 7000');
  const answered = async (site: string) =>
    Object.entries(await probe(paris, [site], 2)).flatMap(([name, answer]) =>
      answer ? name.split(' ')[0] : [],
    );
  await eventually('only ping reaches the head office', async () => {
    const protocols = await answered('hq');
    return protocols.length > 0 && protocols.every((one) => one === 'ping');
  });
  t.notMatch(JSON.stringify(await probe(paris, ['rome'], 60)), 'null', 'the branches still reach each other');
  t.notMatch(JSON.stringify(await probe(hq, ['paris'], 60)), 'null', 'the head office still reaches them');

  t.equal(capture.output().slice(before), '', 'the provider sees no address of a site');
});

/** The step of the demo in which the line fails under a download. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CLIENT_NETWORK, type Lab } from '../lab/lab.ts';
import { arctic, describe, engineBytes, expect, FILE_BYTES, fetchFile, type Step, until } from './scene.ts';

const DOWN_SECONDS = 4;
const NEW_ADDRESS = '10.91.2.77';
const CUT = 'table inet cut { chain in { type filter hook prerouting priority -500; iifname wan0 drop; }; }';

const onBoth = (lab: Lab, commands: string) =>
  Promise.all(['entry', 'exit'].map((host) => lab.exec(host, ['nft', commands])));

async function renumberEntry(lab: Lab): Promise<void> {
  const gateway = lab.host('exit').address.ipv4;
  const script = `ip -4 address flush dev wan0; ip address add ${NEW_ADDRESS}/24 dev wan0; ip route add default via ${gateway}`;
  await lab.exec('entry', ['sh', '-ec', script]);
  await lab.exec('exit', ['ip', 'route', 'replace', CLIENT_NETWORK.ipv4, 'via', NEW_ADDRESS]);
}

/** Cuts the line once a tenth of the file has passed the entry, and mends it. */
async function interrupt(lab: Lab, counted: number): Promise<readonly string[]> {
  await until(
    'the download begins',
    async () => (await engineBytes(lab, 'entry')) > counted + FILE_BYTES / 10,
  );
  await onBoth(lab, CUT);
  const outage = sleep(DOWN_SECONDS * 1_000);
  await renumberEntry(lab);
  let flows = '';
  await until('the connection waits', async () => {
    flows = await arctic(lab, 'entry', 'services', 'flows', 'demo');
    return flows.includes('waiting');
  });
  await outage;
  const stalled = await engineBytes(lab, 'entry');
  await onBoth(lab, 'delete table inet cut');
  const took = await until('the download continues', async () => (await engineBytes(lab, 'entry')) > stalled);
  return [
    // The columns from OPEN on are empty without a link.
    ...flows
      .trimEnd()
      .split('\n')
      .map((line) => line.slice(0, flows.indexOf('OPEN')).trimEnd()),
    `the line is back, and the entry is ${NEW_ADDRESS}; the download continued ${took} ms later`,
  ];
}

export const outage: Step = {
  title: 'The line fails under a download',
  does: `Cuts the line for ${DOWN_SECONDS} s while curl fetches 20 MiB, and brings it back with another address of the entry.`,
  proves: 'a connection outlives its link: curl sees only a pause, and the checksum holds.',
  async run({ lab, sha256 }) {
    const counted = await engineBytes(lab, 'entry');
    const [fetched, seen] = await Promise.all([fetchFile(lab, 'paced.bin'), interrupt(lab, counted)]);
    expect(fetched.sha256 === sha256, `sha256 is ${fetched.sha256}, not ${sha256}`);
    return [...seen, describe(fetched), `sha256 ${fetched.sha256}, as served`];
  },
};

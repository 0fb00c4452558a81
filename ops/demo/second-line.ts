/** The step of the demo in which one of two lines dies under a download. */

import type { Lab } from '../lab/lab.ts';
import { watchLine } from '../lab/line-counters.ts';
import { ipBatch } from '../lab/namespaces.ts';
import {
  arctic,
  arcticJson,
  describe,
  engineBytes,
  expect,
  FILE_BYTES,
  fetchFile,
  type Step,
  until,
} from './scene.ts';

const LINES = ['wan0', 'wan1'] as const;
const [NEAR, FAR] = ['10.91.4.1', '10.91.4.2'];

async function plugIn(lab: Lab): Promise<void> {
  const [entry, exit] = [lab.host('entry').namespace, lab.host('exit').namespace];
  const raise = (address: string) => [`address add ${address}/24 dev wan1`, 'link set wan1 up'];
  await ipBatch([`link add wan1 type veth peer name wan1 netns ${exit}`, ...raise(NEAR)], entry);
  await ipBatch(raise(FAR), exit);
  await ipBatch([`route add default via ${FAR} metric 200`], entry);
}

/** Cuts the line that has carried more, once a tenth of the file has passed the entry. */
async function kill(lab: Lab, counted: number, received: () => number[]): Promise<string> {
  const [first = 0, second = 0] = received();
  await until(
    'the download begins',
    async () => (await engineBytes(lab, 'entry')) > counted + FILE_BYTES / 10,
  );
  const [firstNow = 0, secondNow = 0] = received();
  const line = LINES[firstNow - first > secondNow - second ? 0 : 1];
  const cut = `table inet cut { chain in { type filter hook prerouting priority -500; iifname ${line} drop; }; }`;
  await Promise.all(['entry', 'exit'].map((host) => lab.exec(host, ['nft', cut])));
  expect((await engineBytes(lab, 'entry')) < counted + FILE_BYTES, 'the download ended before the line died');
  return line;
}

export const secondLine: Step = {
  title: 'One of two lines dies under a download',
  does: 'Gives the entry a second line and declares both. The busier one then loses every packet while curl fetches 20 MiB.',
  proves: 'the download ends on the other line, and the checksum holds.',
  async run({ lab, sha256, peerIds }) {
    await plugIn(lab);
    const declare = ['peers', 'update', 'entry', '--uplinks', LINES.join()];
    await arctic(lab, 'entry', ...declare);
    const paths = async () =>
      (await arcticJson<{ paths?: { state: string }[] }>(lab, 'entry', 'peers', 'get', peerIds['exit'] ?? ''))
        .paths ?? [];
    await until(
      'both paths work',
      async () => (await paths()).filter(({ state }) => state === 'carrying').length === 2,
    );
    const counters = await Promise.all(LINES.map((line) => watchLine(lab, 'entry', line)));
    const counted = await engineBytes(lab, 'entry');
    const [fetched, dead] = await Promise.all([
      fetchFile(lab, 'paced.bin'),
      kill(lab, counted, () => counters.map((read) => read().received)),
    ]);
    expect(fetched.sha256 === sha256, `sha256 is ${fetched.sha256}, not ${sha256}`);
    await Promise.all(['entry', 'exit'].map((host) => lab.exec(host, ['nft', 'delete table inet cut'])));
    return [
      `arctic ${declare.join(' ')}`,
      `${dead} died, and stayed dead until the end`,
      describe(fetched),
      `sha256 ${fetched.sha256}, as served`,
    ];
  },
};

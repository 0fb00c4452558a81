import { spawnSync } from 'node:child_process';
import { buildSync } from 'esbuild';
import t from 'tap';
import { ROOT } from '../../../ops/lab/lab.ts';

/** The garbage makes V8 collect while the optimized loop runs. */
const HUB = `
import { createSilenceWatch } from './src/paths/silences.ts';
const ids = Array.from({ length: 500 }, (_, at) => 'peer_' + at);
let [now, looks, garbage] = [0.5, 0, []];
const clock = {
  monotonic: () => (now += 1000.25),
  after(_ms, look) {
    garbage.push(new Array(5000).fill({ looks }));
    if (looks % 97 === 0) gc();
    if (++looks < 500) setImmediate(look);
    else console.log(looks);
    return () => {};
  },
};
const contacts = () => ids.map((peerId) => ({ peerId, heardAgoMs: null, tunnel: 'fails', tcpFails: true }));
createSilenceWatch({ clock, contacts, record() {} }).start();`;

t.test('a hub survives hundreds of peers that it has never heard', async (t) => {
  // The fault needs the code as it is bundled for a release.
  const built = buildSync({ stdin: { contents: HUB, resolveDir: ROOT }, bundle: true, write: false });
  const { status, stdout } = spawnSync(process.execPath, ['--expose-gc', '-'], {
    input: built.outputFiles[0].text,
  });
  t.strictSame([status, String(stdout)], [0, '500\n']);
});

import { join } from 'node:path';
import t from 'tap';
import { createLab, ROOT, until } from '../../../ops/lab/lab.ts';

const LIMIT_MS = 60_000;
const SERVER = `require('node:net').createServer((socket) => {
  socket.write('READABLE7001');
  socket.on('data', () => socket.write('READABLE7002'));
}).listen(7001, () => console.log('ready'))`;
const CLIENT = `const socket = require('node:net').connect(7001, '10.91.3.2', () => console.log('ready'));
socket.once('data', () => socket.write('more'))`;
const LOSE_PAYLOAD =
  'table ip loss { chain input { type filter hook input priority 0; tcp flags psh drop; }; }';

t.test('the capture leaves out retransmissions only if their connection began unencrypted', async (t) => {
  const lab = await createLab();
  t.teardown(() => lab.destroy());
  async function start(host: string, ...argv: string[]) {
    const program = lab.spawn(host, argv);
    await until(`a program on ${host} starts`, LIMIT_MS, () => program.output().includes('ready'));
    return (mark: number) => program.output().split(` ${mark} clear tcp `).length - 1;
  }
  const capture = () => start('entry', 'python3', '-S', join(ROOT, 'test/e2e/cluster/capture.py'));

  await lab.exec('client', ['nft', LOSE_PAYLOAD]);
  await start('server', process.execPath, '-e', SERVER);
  const withHandshake = await capture();
  await start('client', process.execPath, '-e', CLIENT);
  const withoutHandshake = await capture();
  await until('the later capture reports each retransmission', LIMIT_MS, () => withoutHandshake(7001) >= 2);

  await lab.exec('client', ['nft', 'delete table ip loss']);
  await until('new bytes are reported', LIMIT_MS, () => withHandshake(7002) > 0);
  t.equal(withHandshake(7001), 1);
});

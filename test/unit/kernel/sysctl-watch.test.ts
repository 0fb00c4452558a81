import t from 'tap';
import { watchSysctl } from '../../../src/kernel/sysctl-watch.ts';

t.test('a burst of notices reads the parameters twice, and finds a change made during it', async (t) => {
  let value = '0';
  const read = t.captureFn(async () => value);
  const onChange = t.captureFn(() => undefined);
  const { sysctl, check } = watchSysctl(
    { read, write: async () => undefined, isWritable: async () => true },
    () => () => {},
  );
  await sysctl.read('net.ipv4.ip_forward');
  const first = check(onChange);
  value = '1';
  await Promise.all([first, ...Array.from({ length: 100 }, () => check(onChange))]);
  t.equal(read.calls.length, 1 + 2);
  t.equal(onChange.calls.length, 1);
});

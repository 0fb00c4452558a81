import t from 'tap';
import { judgeKernel } from '../../../src/host/kernel-check.ts';
import { readSnapshot } from '../../../src/host/snapshot.ts';
import { createFakeKernel } from '../../fake-kernel/kernel.fake.ts';

t.test('the agent does not start on a kernel that lacks an expression of its rules', async (t) => {
  async function judge(features: object) {
    const kernel = createFakeKernel({ features });
    await kernel.start();
    return judgeKernel({ allowXtables: true }, kernel, await readSnapshot(kernel.rt), { warn() {} });
  }
  await t.resolves(judge({}));
  await t.rejects(judge({ nftSocket: false }), { code: 'UNAVAILABLE', message: /modprobe nft_socket/ });
  await t.rejects(judge({ nftFib: false }), { code: 'UNAVAILABLE', message: /modprobe nft_fib_inet/ });
});

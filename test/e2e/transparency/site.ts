/** Two agents whose server network is first reached directly, then through a service. */
import type { Test } from 'tap';
import { createCluster } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';

export async function createSite(t: Test) {
  const { lab, member } = await createCluster();
  t.teardown(() => lab.destroy());
  return { lab, server: lab.host('server').address, capture: siteOf(lab, member(0), member(1)).route };
}

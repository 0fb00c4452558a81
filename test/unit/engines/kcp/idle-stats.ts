import type { KcpStats } from '../../../../src/engines/kcp/stats.ts';

/** A peer that has not answered yet. */
export const IDLE_KCP: KcpStats = {
  state: 'trying',
  roundTripMs: 0,
  loss: null,
  lossSamples: 0,
  flows: 0,
  bandwidthBits: 0,
  parity: 0,
  sentDatagrams: 0,
  sentBytes: 0,
  receivedDatagrams: 0,
  receivedBytes: 0,
  missing: 0,
  recovered: 0,
  repeated: 0,
  repeatedBytes: 0,
};

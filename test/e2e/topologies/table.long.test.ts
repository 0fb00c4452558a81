import t from 'tap';
import { TOPOLOGIES, type TopologyName, testTopology } from './table.ts';

t.jobs = 2;
for (const name of Object.keys(TOPOLOGIES))
  if (name !== 'exit behind NAT') testTopology(t, name as TopologyName);

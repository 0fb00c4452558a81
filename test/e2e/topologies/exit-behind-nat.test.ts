import t from 'tap';
import { testTopology } from './table.ts';

testTopology(t, 'exit behind NAT');

/** DSL beside a satellite, and a fast line beside a throttled SIM. */
import t from 'tap';
import { judgePairs } from './uplinks/scenes.ts';

judgePairs(t, '1-2', { standby: [16, 21, 28, 34, 71], barred: [3] });

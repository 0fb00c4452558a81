/** Rules of the model of a line, by name. rules.long.test.ts takes each out in turn. */
import type { figuresOf } from './scenarios.ts';

export interface Rule {
  /** A file of src/native/line, the rule's code, and the code without the rule. */
  readonly code: readonly [file: string, code: string, without: string];
  /** A scenario that needs the rule. */
  readonly line: string;
  readonly keeps: readonly [figure: keyof ReturnType<typeof figuresOf>, side: '<' | '>', bound: number];
}

export const RULES: Readonly<Record<string, Rule>> = {
  'KCP does not inherit the ceiling of TCP links': {
    code: ['model.cc', '!trims_ && std::exchange(cut_while_trimming_, false)', 'false'],
    line: 'seed=60 down=2.51 up=0.5 rtt=112.0 flows=8 seconds=22 way=tcp queue=31.5 loss=12.4 burst=3 kcpAt=12 from=12',
    keeps: ['use', '>', 0.734],
  },
  'a ceiling ages only under load': {
    code: [
      'model.cc',
      'if (backlogged_at_ == reported_at_) ceiling_.Age(std::min(passed, delay_.rtt()));',
      'ceiling_.Age(passed);',
    ],
    line: 'seed=314 down=1.8 up=0.5 rtt=15.9 flows=1 seconds=35 police=75.6 agents=3 apart=2 from=12',
    keeps: ['least', '>', 0.286],
  },
  'an outage is no congestion': {
    code: ['model.cc', '&& gross && silence;', '&& false;'],
    line: 'seed=102 down=1.56 up=0.5 rtt=131.0 flows=1 seconds=30 police=72.7 steps=1610:1,303:0',
    keeps: ['waste', '<', 1.79],
  },
  'lasting gross loss is no outage': {
    code: ['model.cc', '!std::exchange(after_gross_loss_, gross) && gross', 'gross'],
    line: 'seed=122 down=4.61 up=0.67 rtt=121.0 flows=8 seconds=35 queue=24.3 agents=3 apart=2 from=12',
    keeps: ['least', '>', 0.328],
  },
  'packets from before a cut cause no second cut': {
    code: ['model.cc', 'const bool before_cut = sent_at <', 'const bool before_cut = false && sent_at <'],
    line: 'seed=2 down=17.5 up=14.71 rtt=523.0 flows=1 seconds=35 police=163.0 loss=1.89 burst=1 agents=3 apart=2 from=12',
    keeps: ['waste', '<', 1.2],
  },
  'a silence restarts the measurement of a limit': {
    code: ['model.cc', '(silence && !gross) || ', ''],
    line: 'seed=313 down=5.43 up=0.89 rtt=572.0 flows=1 seconds=40 queue=28.6 jitter=20 loss=16.8 burst=1 cubics=1 from=10 begin=0',
    keeps: ['use', '>', 0.58],
  },
  "a shorter queue lowers the estimate of other users' queue": {
    code: ['model.cc', 'rivals_.Shorten(delay_.queue());', ''],
    line: 'seed=117 down=2.05 up=1.47 rtt=19.9 flows=8 seconds=24 queue=35.1 restFrom=8 restUntil=20 from=20',
    keeps: ['callLoss', '<', 38.9],
  },
  'a steady remainder of the queue is a longer path': {
    code: ['model.cc', 'if (longer > 0) delay_.Lengthen(longer);', ''],
    line: 'seed=112 down=4.23 up=0.99 rtt=161.0 flows=8 seconds=30 queue=477.0 jitter=10.7 loss=0.518 burst=1 rerouteAt=6 longer=107.0 from=18',
    keeps: ['delay', '<', 153.0],
  },
  'TCP links that stay slow are released': {
    code: ['model.cc', 'trim_.GivesUp(now_us) && trims_', 'false && trims_'],
    line: 'seed=60 down=2.51 up=0.5 rtt=112.0 flows=8 seconds=30 way=tcp queue=31.5 loss=12.4 burst=3',
    keeps: ['use', '>', 0.756],
  },
  "loss that outlasts a lower cap is the line's own": {
    code: ['model.cc', 'loss_.Adopt(trim_.innocent());', ''],
    line: 'seed=143 down=15.1 up=9.44 rtt=350.0 flows=1 seconds=50 way=tcp police=36.3 loss=0.107 burst=3 lossAt=8 lossThen=12 from=25',
    keeps: ['use', '>', 0.721],
  },
  'the target grows with the round trip': {
    code: ['model.cc', 'std::max(kTargetUs, delay_.base() / 8)', 'kTargetUs'],
    line: 'seed=96 down=3.03 up=1.98 rtt=442.0 flows=8 seconds=30 queue=24.2 loss=0.574 burst=1',
    keeps: ['callLoss', '<', 23.4],
  },
  'the target holds three packets more': {
    code: ['model.cc', '/ 8) + 3 * PacketTime()', '/ 8)'],
    line: 'seed=82 down=1.54 up=0.5 rtt=77.3 flows=1 seconds=30 queue=517.0 loss=11.9 burst=1 steps=1420:0.181,867:0.741,625:0.176,896:0.291,1210:0.376,692:0.15',
    keeps: ['use', '>', 0.615],
  },
  "other users' queue is not ours": {
    code: ['model.cc', 'std::min(rivals_.foreign(), own) + ', ''],
    line: 'seed=160 down=1.44 up=0.5 rtt=41.9 flows=8 seconds=30 police=104.0 rerouteAt=6 longer=58.9 from=18',
    keeps: ['waste', '<', 1.24],
  },
  'a pause does not measure the line': {
    code: ['model.cc', 'rivals_.Pauses(sent_at) || may', 'may'],
    line: 'seed=352 down=14.3 up=1.89 rtt=18.2 flows=1 seconds=30 police=117.0 jitter=0.4 rerouteAt=6 longer=104.0 from=6',
    keeps: ['waste', '<', 1.18],
  },
  'one late report is no queue': {
    code: ['model.cc', 'kFullReports = 4', 'kFullReports = 1'],
    line: 'seed=296 down=4.96 up=0.5 rtt=482.0 flows=8 seconds=6 queue=58.1',
    keeps: ['waste', '<', 1.35],
  },
  'a short train proves a rate': {
    code: ['model.cc', 'searching() ? 4000 + lag_us_ : span)', 'span)'],
    line: 'seed=20 down=60.4 up=2.3 rtt=175.0 flows=8 seconds=4 queue=406.0 loss=0.356 burst=1',
    keeps: ['use', '>', 0.803],
  },
  'the search measures a short span': {
    code: ['model.cc', "searching() ? 10'000 + lag_us_ : span / 2", 'span / 2'],
    line: 'seed=112 down=4.23 up=0.99 rtt=161.0 flows=8 seconds=30 queue=477.0 jitter=10.7 loss=0.518 burst=1 rerouteAt=6 longer=107.0 from=18',
    keeps: ['delay', '<', 118.0],
  },
  "the line's own loss lifts a ceiling": {
    code: ['model.cc', 'ceiling_.IsExplainedBy(loss_.own())', 'false'],
    line: 'seed=314 down=1.8 up=0.5 rtt=15.9 flows=1 seconds=35 police=75.6 agents=3 apart=2 from=12',
    keeps: ['least', '>', 0.314],
  },
  'a far higher rate lifts a ceiling': {
    code: ['model.cc', 'rate_ > 2 * ceiling_.limit() || ', ''],
    line: 'seed=288 down=16.5 up=3.57 rtt=32.4 flows=8 seconds=22 way=tcp queue=5.5 kcpAt=12 from=12',
    keeps: ['callLoss', '<', 5.62],
  },
  'a long queue needs no cut': {
    code: ['model.cc', 'alarm && delay_.queue() < Target() * 9 / 8', 'alarm'],
    line: 'seed=338 down=1.39 up=0.5 rtt=32.3 flows=1 seconds=35 queue=51.8 agents=3 apart=2 from=12',
    keeps: ['waste', '<', 1.96],
  },
  'the first packets may lose any share': {
    code: ['model.cc', 'return Loss::Load::kFirst;', '{}'],
    line: 'seed=118 down=8.41 up=3.97 rtt=21.4 flows=1 seconds=30 police=60.4 steps=1240:0.476,1390:0.4,2150:0.55,1260:0.152,727:0.193,2410:0.925',
    keeps: ['use', '>', 0.716],
  },
  "loss in a long queue is not the line's own": {
    code: ['model.cc', 'if (queue > OwnTarget() * 3 / 2) return Loss::Load::kHeavy;', ''],
    line: 'seed=28 down=1.4 up=0.97 rtt=17.3 flows=1 seconds=30 queue=377.0 loss=0.119 burst=3 rerouteAt=6 longer=180.0 from=6',
    keeps: ['delay', '<', 194.0],
  },
  'yielding to loss has an end': {
    code: ['model.cc', 'return Loss::Load::kYielded;', '{}'],
    line: 'seed=119 down=16.0 up=5.21 rtt=21.2 flows=8 seconds=30 queue=125.0 lossAt=10 lossThen=1.62 from=10',
    keeps: ['use', '>', 0.715],
  },
  "loss under a proven rate is the line's own": {
    code: ['model.cc', 'return Loss::Load::kReduced;', '{}'],
    line: 'seed=83 down=4.42 up=2.01 rtt=357.0 flows=1 seconds=30 police=269.0 jitter=18.6 loss=17.4 burst=1 lossAt=10 lossThen=0 from=10',
    keeps: ['waste', '<', 1.12],
  },
  'arrivals measure the limit': {
    code: ['model.cc', 'if (arriving == 0 || !ceiling_.stands()) return;', 'if (arriving >= 0) return;'],
    line: 'seed=4 down=2.03 up=1.47 rtt=15.4 flows=1 seconds=30 queue=35.5 loss=18.8 burst=3 rerouteAt=6 longer=66.3 from=18',
    keeps: ['use', '>', 0.54],
  },
  'later losses refine the limit': {
    code: ['model.cc', 'if (before_cut && feedback.lost > 0) MeasureLimit();', ''],
    line: 'seed=43 down=1.12 up=0.5 rtt=183.0 flows=1 seconds=30 police=85.2 loss=0.667 burst=1 stall=18.3',
    keeps: ['waste', '<', 1.48],
  },
  'TCP links search only above their best rate': {
    code: ['model.cc', 'trims_ ? std::max(trim_.peak(), full_rate_) : full_rate_', 'full_rate_'],
    line: 'seed=90 down=1.84 up=0.54 rtt=14.7 flows=8 seconds=30 way=tcp queue=533.0 steps=2510:1,263:0',
    keeps: ['delay', '<', 105.0],
  },
  "the rate makes up for the line's own loss": {
    code: ['model.cc', '1 / (1 - std::min(loss_.own(), ceiling_.Reduced(0) ? Ceiling::kCut / 2 : 1))', '1'],
    line: 'seed=168 down=9.33 up=5.87 rtt=86.6 flows=1 seconds=30 queue=7.7',
    keeps: ['callLoss', '<', 19.1],
  },
  'the first rate ends with the first full window': {
    code: ['model.cc', 'best_round_ < allowance.window / 2 ? kFirstRate : 0', '0.0'],
    line: 'seed=8 down=7.88 up=0.5 rtt=555.0 flows=1 seconds=6 police=41.1',
    keeps: ['waste', '<', 4.06],
  },
  'packets after a cut make up for little loss': {
    code: ['model.cc', 'ceiling_.Reduced(0) ? Ceiling::kCut / 2 : 1', '1.0'],
    line: 'seed=215 down=1.14 up=0.63 rtt=464.0 flows=1 seconds=30 police=139.0 loss=0.0603 burst=3',
    keeps: ['waste', '<', 1.44],
  },
  'a short queue ends a dip': {
    code: ['model.cc', 'delay_.queue() < Target() ? usual_.After(rate_) : rate_', 'rate_'],
    line: 'seed=118 down=8.41 up=3.97 rtt=21.4 flows=1 seconds=30 police=60.4 steps=1240:0.476,1390:0.4,2150:0.55,1260:0.152,727:0.193,2410:0.925',
    keeps: ['use', '>', 0.731],
  },
  'TCP links keep most of their best rate': {
    code: ['model.cc', 'if (trims_) rate = std::max', 'if (false) rate = std::max'],
    line: 'seed=1 down=1.5 up=0.88 rtt=344.0 flows=8 seconds=40 way=tcp queue=487.0 loss=0.176 burst=1 cubics=1 from=10 begin=5',
    keeps: ['use', '>', 0.504],
  },
  'the window covers the queue of the way back': {
    code: ['model.cc', 'delay_.base() + delay_.back() +', 'delay_.base() +'],
    line: 'seed=225 down=8.14 up=1.21 rtt=27.2 flows=1 seconds=30 queue=148.0 uploads=1',
    keeps: ['use', '>', 0.768],
  },
  'loss under the last limit doubles the cut': {
    code: ['ceiling.h', '? 2 * kCut : kCut', '? kCut : kCut'],
    line: 'seed=314 down=1.8 up=0.5 rtt=15.9 flows=1 seconds=35 police=75.6 agents=3 apart=2 from=12',
    keeps: ['waste', '<', 2.92],
  },
  'a single measurement of a limit holds briefly': {
    code: ['ceiling.h', 'limit_ > before_ / 2 && limit_ < before_ * 2 && limit_ > alarm_.record / 3', 'true'],
    line: 'seed=24 down=8.45 up=1.06 rtt=333.0 flows=1 seconds=30 police=44.3',
    keeps: ['use', '>', 0.742],
  },
  'a limit far under the best rate holds briefly': {
    code: ['ceiling.h', ' && limit_ > alarm_.record / 3', ''],
    line: 'seed=22 down=17.6 up=2.21 rtt=18.0 flows=1 seconds=30 police=151.0 steps=2070:0.174,810:0.165,2870:0.211,1340:0.603,1080:0.802,1410:0.156',
    keeps: ['use', '>', 0.775],
  },
  "the peer's clock tells the two queues apart": {
    code: ['delay.h', 'if (feedback.one_way_us) {', 'if (false) {'],
    line: 'seed=21 down=1.64 up=0.61 rtt=178.0 flows=1 seconds=30 queue=783.0 uploads=1',
    keeps: ['callLoss', '<', 13.9],
  },
  'the least of a few samples is the queue': {
    code: ['delay.h', 'std::clamp<int64_t>(base_ / 16, 4000, 20000)', '0'],
    line: 'seed=228 down=15.7 up=9.81 rtt=182.0 flows=8 seconds=30 queue=16.2',
    keeps: ['callLoss', '<', 6.68],
  },
  'few losses suffice under heavy load': {
    code: ['loss.h', 'load == Load::kHeavy ? std::min(kAlarm, 3 + 1000 * usual) : kAlarm', 'kAlarm'],
    line: 'seed=314 down=1.8 up=0.5 rtt=15.9 flows=1 seconds=35 police=75.6 agents=3 apart=2 from=12',
    keeps: ['waste', '<', 2.56],
  },
  'far less loss replaces the estimate': {
    code: ['loss.h', 'if (block_.share() < own() / 4) own_ = block_;', ''],
    line: 'seed=268 down=9.61 up=1.89 rtt=93.1 flows=1 seconds=30 queue=22.6 rerouteAt=6 longer=37.7 from=6',
    keeps: ['callLoss', '<', 33.1],
  },
  'a queue that a lower rate leaves starts a pause': {
    code: ['rivals.h', 'const bool stuck = excess &&', 'const bool stuck = false &&'],
    line: 'seed=13 down=2.17 up=0.5 rtt=175.0 flows=1 seconds=40 queue=388.0 cubics=3 from=10 begin=0',
    keeps: ['use', '>', 0.371],
  },
  'an empty queue makes pauses needless': {
    code: ['rivals.h', ' || now < needless_until_', ''],
    line: 'seed=117 down=2.05 up=1.47 rtt=19.9 flows=8 seconds=24 queue=35.1 restFrom=8 restUntil=20 from=20',
    keeps: ['callLoss', '<', 39.4],
  },
  'a starved sender raises its floor faster': {
    code: ['rivals.h', 'starved = ours < kShare / 2', 'starved = false'],
    line: 'seed=37 down=7.71 up=1.34 rtt=14.7 flows=1 seconds=40 queue=371.0 cubics=1 from=10 begin=5',
    keeps: ['use', '>', 0.291],
  },
  'the rate has a floor beside other users': {
    code: ['rivals.h', 'floor_ = twice ?', 'floor_ = false ?'],
    line: 'seed=13 down=2.17 up=0.5 rtt=175.0 flows=1 seconds=40 queue=388.0 cubics=3 from=10 begin=0',
    keeps: ['use', '>', 0.34],
  },
  'the floor does not flood a longer path': {
    code: ['rivals.h', 'if (sight.now < alone_until_)', 'if (false)'],
    line: 'seed=148 down=3.35 up=3.1 rtt=142.0 flows=8 seconds=30 queue=764.0 jitter=4.5 loss=0.0795 burst=3 rerouteAt=6 longer=132.0 from=6',
    keeps: ['delay', '<', 217.0],
  },
  'loss in a full short buffer is congestion': {
    code: ['model.cc', '* 0.7) return Loss::Load::kHeavy;', '* 0.7) {}'],
    line: 'seed=26 down=9.38 up=2.69 rtt=23.3 flows=1 seconds=35 queue=7.7 loss=3.97 burst=1 agents=3 apart=2 from=12',
    keeps: ['waste', '<', 1.51],
  },
  'TCP links probe a queue that stands': {
    code: ['trim.h', 'now_us - short_at_ >= kPatienceUs', 'false'],
    line: 'seed=52 down=18.7 up=6.82 rtt=12.6 flows=8 seconds=30 way=tcp queue=233.0 loss=19.4 burst=1 rerouteAt=6 longer=30.5 from=18',
    keeps: ['use', '>', 0.735],
  },
};

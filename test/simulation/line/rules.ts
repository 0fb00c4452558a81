/** Rules of the model of a line, by name. rules.long.test.ts takes each out in turn. */
import type { figuresOf } from './scenarios.ts';

export interface Rule {
  /** A file of src/native/line, the rule's code, and the code without the rule. */
  readonly code: readonly [file: string, code: string, without: string];
  /** A scenario that needs the rule. */
  readonly line: string;
  readonly keeps: readonly [figure: keyof ReturnType<typeof figuresOf>, side: '<' | '>', bound: number];
  /** More than the usual four, if they differ by more than the rule's effect. */
  readonly runs?: number;
}

export const RULES: Readonly<Record<string, Rule>> = {
  'the target grows with the round trip': {
    code: ['model.cc', 'std::max(kTargetUs, delay_.base() / 8)', 'kTargetUs'],
    line: 'seed=135 down=9.62 up=1.78 rtt=493 flows=1 seconds=25 queue=241 steps=3178:0.37,715:0.30,1067:0.45,3201:0.99,1323:0.67,683:0.49',
    keeps: ['use', '>', 0.808],
  },
  'the target holds three packets more': {
    code: ['model.cc', '8) + 3 * PacketTime()', '8)'],
    line: 'seed=17 down=5.84 up=0.81 rtt=22.3 flows=8 seconds=30 queue=170 loss=0.166 burst=1 agents=3 apart=2 from=12',
    keeps: ['least', '>', 0.8],
  },
  'a steady line gets a short queue': {
    code: ['model.cc', 'trims_ || searching()) return OwnTarget()', 'true) return OwnTarget()'],
    line: 'seed=1 down=30 rtt=30 queue=200 seconds=10',
    keeps: ['median', '<', 8],
  },
  "a packet's own time on the line is no unrest": {
    code: ['model.cc', 'rivals_.rest() - PacketTime()', 'rivals_.rest()'],
    line: 'seed=1 down=3.7 rtt=175 queue=200 from=8 seconds=16',
    keeps: ['median', '<', 21],
  },
  'a sender that loses rate returns to the usual queue': {
    code: ['reserve.h', 'rate_ < kKept * top_', 'false'],
    line: 'seed=1 down=30 rtt=30 queue=200 agents=2 apart=4 othersJitter=8 from=15 seconds=30',
    keeps: ['least', '>', 0.5],
  },
  'a short buffer stays half empty': {
    code: ['model.cc', 'if (alarm) buffer_', 'if (false) buffer_'],
    line: 'seed=18 down=2.29 up=0.5 rtt=159 flows=1 seconds=25 queue=31.4 jitter=7.33',
    keeps: ['callLoss', '<', 22.6],
  },
  'the longest recent queue shows the buffer': {
    code: ['model.cc', 'depth_ * fade', '0.0'],
    line: 'seed=125 down=35 up=1.4 rtt=35.1 flows=1 seconds=15 queue=259 jitter=23 loss=3.34 burst=3',
    keeps: ['use', '>', 0.931],
  },
  'a longer queue corrects the buffer': {
    code: ['model.cc', 'std::max(buffer_ / fade, queue)', 'buffer_'],
    line: 'seed=139 down=14 rtt=235 queue=11 jitter=17 jitterAt=5 seconds=20 from=6',
    keeps: ['use', '>', 0.917],
  },
  'a target holds at least two packets': {
    code: ['model.cc', '2000 + 2 * PacketTime()', '0L'],
    line: 'seed=98 down=4.48 up=0.693 rtt=466 flows=8 seconds=25 queue=16.1',
    keeps: ['use', '>', 0.83],
    runs: 20,
  },
  "the peer's clock tells the two queues apart": {
    code: ['delay.h', 'if (feedback.one_way_us) {', 'if (std::optional<uint32_t>()) {'],
    line: 'seed=2 down=10.4 up=1.5 rtt=25.1 flows=8 seconds=25 queue=598 loss=0.354 burst=1 ups=2',
    keeps: ['use', '>', 0.85],
  },
  'a line that may have idled is not measured': {
    code: ['model.cc', 'silence && passed > delay_.queue()', 'false'],
    line: 'seed=98 down=18.6 up=17.9 rtt=161 flows=1 seconds=25 police=94.1 jitter=20 steps=2011:1,290:0',
    keeps: ['use', '>', 0.778],
  },
  'the least of a few samples is the queue': {
    code: ['delay.h', 'std::clamp<int64_t>(base_ / 16, 4000, 20000)', '0'],
    line: 'seed=20 down=41 rtt=51 queue=150 jitter=50 seconds=8',
    keeps: ['use', '>', 0.72],
    runs: 40,
  },
  "an alarm adds little to the line's own loss": {
    code: ['loss.h', 'alarm ? 1.3 * usual : raised', 'raised'],
    line: 'seed=126 down=8.82 up=1.41 rtt=27.9 flows=1 seconds=35 police=31.1 cubics=1 begin=0 from=10',
    keeps: ['others', '>', 0.0932],
  },
  'a short train proves a rate': {
    code: ['model.cc', 'searching() ? 4000 + lag_us_ : span', 'span'],
    line: 'seed=7 down=46.8 rtt=641 queue=186 loss=0.159 jitter=9.06 seconds=10',
    keeps: ['use', '>', 0.614],
  },
  'the search measures a short span': {
    code: ['model.cc', "searching() ? 10'000 + lag_us_ : span / 2", 'span / 2'],
    line: 'seed=143 down=14.3 up=7.9 rtt=586 flows=8 seconds=6 queue=247 jitter=7.9 loss=1.5 burst=3',
    keeps: ['waste', '<', 1.2],
  },
  'the first rate lasts until a window has arrived': {
    code: ['model.cc', 'best_round_ < allowance.window / 2', 'false'],
    line: 'seed=2 down=11.1 up=9.37 rtt=140 flows=8 seconds=6 police=43.2',
    keeps: ['use', '>', 0.865],
  },
  'a line that has carried more is searched again': {
    code: ['model.cc', 'std::clamp(rate_ / known - 1, 0.0, 1.0)', '0'],
    line: 'seed=101 down=2.48 up=1.78 rtt=511 flows=1 seconds=40 queue=29.1 loss=0.349 burst=1 steps=499:0,448:0.35,234:0,902:0.41,1298:0.46,259:0.14 lossThen=0 cubics=0 longer=45.7 rerouteAt=2.63 calmAt=20 lossAt=20 cubicsUntil=20 from=35',
    keeps: ['use', '>', 1.004],
    runs: 100,
  },
  'an empty queue under the recent rate speeds up': {
    code: ['model.cc', 'recovers ? 0.4 : 0', '0.0'],
    line: 'seed=16 down=13.3 up=3.52 rtt=233 flows=8 seconds=25 queue=195 steps=3069:0.32,906:0.24,3241:0.15,1950:0.75,2270:0.18,3416:0.84',
    keeps: ['use', '>', 0.796],
  },
  'a short queue ends a dip': {
    code: ['model.cc', 'delay_.queue() < Aim() ? usual_.After(rate_) : rate_', 'rate_'],
    line: 'seed=9 down=2.72 rtt=114 queue=100 jitter=2 seconds=25 downCapacity=1540:1.3,2122:0,276:1',
    keeps: ['use', '>', 0.8],
    runs: 20,
  },
  'a line that jumps gets data while its way back pauses': {
    code: ['model.cc', 'usual_.After(rate_) * Real(silence)', '0 * Real(silence)'],
    line: 'seed=38 down=8 rtt=78 queue=800 seconds=25 downCapacity=106:2.0,400:1.6,384:0.7,383:2.3,284:0.7,115:2.3,293:0.9,488:0,253:2.2,276:0.6 upCapacity=2438:1,697:0,100:1',
    keeps: ['use', '>', 0.712],
  },
  'a line that jumps is paced above its expected rate': {
    code: ['model.cc', 'kJumpyPace * usual_.Jumps()', 'usual_.Jumps()'],
    line: 'seed=31 down=7 rtt=58 queue=800 seconds=25 downCapacity=372:0.2,394:1.6,191:0.2,252:1.0,101:0.6,327:2.4,184:0.2,363:0,366:0.7,265:2.2',
    keeps: ['use', '>', 0.84],
  },
  'a line that changes slowly keeps a narrow window': {
    code: ['usual.h', 'swing_ - 0.1', 'swing_'],
    line: 'seed=9 down=3.94 rtt=133 queue=300 seconds=25 downCapacity=720:0.8,182:1.5,297:1.1,700:0.9,2180:0,244:1',
    keeps: ['waste', '<', 1.3],
  },
  'a pause of the line does not lower its mean': {
    code: ['usual.h', 'std::min(passed_us, kLongestStepUs)', 'passed_us'],
    line: 'seed=32 down=7.27 rtt=37.1 queue=800 seconds=25 downCapacity=1970:0.5,1320:0,61:0.1',
    keeps: ['median', '<', 200],
  },
  'the window covers the queue of the way back': {
    code: ['model.cc', '+ back + Target()', '+ 0 * back + Target()'],
    line: 'seed=4 down=9.01 up=7.02 rtt=23 flows=1 seconds=25 queue=344 uploads=1',
    keeps: ['use', '>', 0.69],
  },
  'but only a queue there that lasts': {
    code: ['model.cc', 'lasting_back_ + Target()', 'delay_.back()'],
    line: 'seed=2 down=40 up=10 rtt=60 jitter=10 loss=0.1 queue=250 flows=4 ups=4 seconds=30 steps=2000:1,1500:0.3,1500:0.7,1000:0.15,1500:0.9',
    keeps: ['delay', '<', 780],
  },
  "the rate makes up for the line's own loss": {
    code: ['model.cc', '1 / (1 - std::min(loss_.own(),', '1 / (1 - std::min(0.0,'],
    line: 'seed=13 down=16.4 up=3.11 rtt=317 flows=8 seconds=25 queue=11.2 loss=14.8 burst=1',
    keeps: ['use', '>', 0.751],
  },
  'packets after a cut make up for little loss': {
    code: ['model.cc', 'ceiling_.Reduced(0)', 'false'],
    line: 'seed=23 down=2.27 up=0.5 rtt=335 flows=8 seconds=25 police=132 jitter=20',
    keeps: ['waste', '<', 1.485],
  },
  'an outage is no congestion': {
    code: ['model.cc', 'gross && silence', 'false'],
    line: 'seed=133 down=3.41 up=0.649 rtt=362 flows=8 seconds=25 queue=21.1 loss=0.389 burst=1 steps=1616:1,200:0',
    keeps: ['use', '>', 0.69],
  },
  'a lost tail of the search is no outage': {
    code: ['model.cc', 'silence && !searching()', 'silence && true'],
    line: 'seed=5 down=5.46 up=1.16 rtt=304 flows=1 seconds=8 queue=6.59',
    keeps: ['use', '>', 0.553],
  },
  'packets from before a cut cause no second cut': {
    code: ['model.cc', 'sent_at < ceiling_.alarm().at + lag_us_ + delay_.base() / 4', 'false'],
    line: 'seed=70 down=62.7 up=11.9 rtt=25.8 flows=8 seconds=6 police=196',
    keeps: ['use', '>', 0.898],
  },
  'a long queue needs no cut': {
    code: ['model.cc', 'delay_.queue() < (rivals_.foreign() + UsualTarget()) * 9 / 8', 'true'],
    line: 'seed=29 down=3.08 up=1.19 rtt=524 flows=1 seconds=35 queue=500 cubics=1 begin=0 from=10',
    keeps: ['use', '>', 0.424],
    runs: 20,
  },
  'arrivals measure the limit': {
    code: ['model.cc', 'arriving == 0', 'true'],
    line: 'seed=13 down=16.4 up=3.11 rtt=317 flows=8 seconds=25 queue=11.2 loss=14.8 burst=1',
    keeps: ['use', '>', 0.512],
  },
  'later losses refine the limit': {
    code: ['model.cc', 'before_cut && feedback.lost > 0', 'false'],
    line: 'seed=137 down=10.8 up=4.37 rtt=112 flows=1 seconds=6 queue=7.4',
    keeps: ['use', '>', 0.854],
  },
  'a silence restarts the measurement of a limit': {
    code: ['model.cc', 'if (silence ||', 'if (false ||'],
    line: 'seed=13 down=13.1 up=3.93 rtt=355 flows=1 seconds=6 queue=14.3',
    keeps: ['use', '>', 0.637],
  },
  'a ceiling ages only under load': {
    code: ['model.cc', 'std::min(passed, delay_.rtt() + 2 * PacketTime())', 'passed'],
    line: 'seed=11 down=12.9 up=3.15 rtt=112 flows=1 seconds=17 police=186 steps=9000:1,4840:0,99000:1 from=8',
    keeps: ['waste', '<', 1.15],
  },
  "the line's own loss lifts a ceiling": {
    code: ['model.cc', 'ceiling_.IsExplainedBy(loss_.own())', 'false'],
    line: 'seed=31 down=18.3 up=2.95 rtt=103 flows=1 seconds=35 queue=252 lossAt=8 lossThen=2.77 from=10',
    keeps: ['use', '>', 0.942],
  },
  'a far higher rate lifts a ceiling': {
    code: ['model.cc', 'rate_ > 2 * ceiling_.limit()', 'false'],
    line: 'seed=38 down=16.2 up=3.89 rtt=35.3 flows=8 seconds=25 police=85.8 loss=0.321 burst=1 steps=641:0.16,665:0.18,2468:0.87,676:0.58,1159:0.69,759:0.93',
    keeps: ['use', '>', 0.511],
  },
  'an outgrown ceiling ends': {
    code: ['model.cc', 'ceiling_.Rate() > 4 * rate_', 'false'],
    line: 'seed=28 down=2.12 up=2.08 rtt=36.9 flows=1 seconds=25 queue=120 loss=16 burst=1',
    keeps: ['use', '>', 0.824],
  },
  'a single measurement of a limit holds briefly': {
    code: ['ceiling.h', 'limit_ > before_ / 2 && limit_ < before_ * 2', 'true'],
    line: 'seed=21 down=14.1 up=5.66 rtt=15.3 flows=8 seconds=6 queue=5.51 loss=1.01 burst=1',
    keeps: ['use', '>', 0.879],
  },
  'a ceiling leaves room for other users': {
    code: ['ceiling.h', 'headroom = confirmed ?', 'headroom = false ?'],
    line: 'seed=126 down=8.82 up=1.41 rtt=27.9 flows=1 seconds=35 police=31.1 cubics=1 begin=0 from=10',
    keeps: ['others', '>', 0.0972],
    runs: 100,
  },
  "loss under a proven rate is the line's own": {
    code: ['model.cc', 'ceiling_.measured() && ceiling_.Reduced(delay_.rtt())', 'false'],
    line: 'seed=40 down=3.49 up=3.22 rtt=554 flows=1 seconds=35 queue=354 jitter=20 lossAt=8 lossThen=10.6 from=10',
    keeps: ['use', '>', 0.661],
  },
  "only the first loss after a cut is the line's own": {
    code: ['ceiling.h', "age_ - ago_us < std::max<int64_t>(3 * alarm_.rtt_us, 300'000)", 'true'],
    line: 'seed=26 down=20.1 up=19 rtt=22.1 flows=8 seconds=35 police=34.9 cubics=1 begin=5 from=10',
    keeps: ['others', '>', 0.108],
  },
  'yielding to loss has an end': {
    code: ['model.cc', 'ceiling_.Yielded()', 'false'],
    line: 'seed=19 down=5.47 up=0.82 rtt=23.3 flows=1 seconds=30 queue=156 loss=0.32 burst=1 lossAt=8 lossThen=13.3 from=10',
    keeps: ['use', '>', 0.75],
    runs: 20,
  },
  'gross loss means another line': {
    code: ['ceiling.h', 'alarm.loss > alarm.own_loss + 0.15', 'false'],
    line: 'seed=16 down=3.14 up=1.05 rtt=191 flows=1 seconds=30 police=68.2 agents=3 apart=2 from=12',
    keeps: ['waste', '<', 1.65],
  },
  'the first packets may lose any share': {
    code: ['model.cc', 'searching() && !loss_.settled()', 'false'],
    line: 'seed=46 down=11.5 up=3.67 rtt=268 flows=1 seconds=6 police=34.8 jitter=1.25',
    keeps: ['use', '>', 0.799],
  },
  "loss in a long queue is not the line's own": {
    code: ['model.cc', 'delay_.queue_at_loss() > OwnTarget() * 3 / 2', 'false'],
    line: 'seed=41 down=10.8 up=1.76 rtt=173 flows=8 seconds=25 queue=9.24 loss=1.07 burst=1 steps=1577:0.21,1338:0.71,2466:0.19,3435:0.44,939:0.77,770:0.44',
    keeps: ['callLoss', '<', 25.6],
  },
  'a burst of losses is less evidence': {
    code: ['loss.h', 'if (seen.lost > 0 &&', 'if (false &&'],
    line: 'seed=31 down=18.2 up=18 rtt=35.3 flows=8 seconds=25 queue=420 jitter=7.62 loss=14.1 burst=3',
    keeps: ['use', '>', 0.81],
  },
  'one burst raises no alarm': {
    code: ['loss.h', 'std::min(evidence, 0.35 * kAlarm)', 'evidence'],
    line: 'seed=13 down=16.4 up=3.11 rtt=317 flows=8 seconds=25 queue=11.2 loss=14.8 burst=1',
    keeps: ['use', '>', 0.835],
  },
  'an alarm weakens the estimate of the loss': {
    code: ['loss.h', 'std::max(3 * burst_, 300 * own_.share())', 'HUGE_VAL'],
    line: 'seed=31 down=6.8 up=2.04 rtt=298 flows=1 seconds=16 queue=469 lossAt=4.08 lossThen=16.7 from=10',
    keeps: ['use', '>', 0.755],
    runs: 40,
  },
  'the loss of a search that overshot is forgotten': {
    code: ['loss.h', 'kAfterAlarm, load == Load::kFirst', 'kAfterAlarm, false'],
    line: 'seed=6 down=2.94 up=2.02 rtt=173 flows=1 seconds=30 police=98.7 jitter=15.7 loss=0.825 burst=1 agents=3 apart=2 from=12',
    keeps: ['waste', '<', 1.67],
    runs: 20,
  },
  'far less loss replaces the estimate': {
    code: ['loss.h', 'block_.share() < own() / 2', 'false'],
    line: 'seed=12 down=3.74 up=0.934 rtt=597 flows=1 seconds=25 queue=100 jitter=20 loss=0.516 burst=1 stall=7.33',
    keeps: ['callLoss', '<', 16.9],
  },
  'the rate has a floor beside other users': {
    code: ['rivals.h', 'floor_ = twice ?', 'floor_ = false ?'],
    line: 'seed=40 down=11.9 up=11.9 rtt=325 flows=8 seconds=35 queue=460 jitter=1.45 cubics=1 begin=0 from=10',
    keeps: ['use', '>', 0.304],
  },
  'one pause is no proof of other users': {
    code: ['rivals.h', 'std::exchange(crowded_, crowded) && crowded', '(crowded_ = crowded)'],
    line: 'seed=40 down=2.8 up=0.5 rtt=406 flows=1 seconds=30 queue=550 jitter=20 loss=1.66 burst=1 agents=3 apart=2 from=12',
    keeps: ['delay', '<', 358.0],
  },
  "the lower of two remainders is the others' queue": {
    code: ['rivals.h', 'std::exchange(last_rest_, pause_.rest)', 'pause_.rest'],
    line: 'seed=11 down=4.28 up=2.68 rtt=588 flows=1 seconds=30 queue=807 agents=3 apart=2 from=12',
    keeps: ['least', '>', 0.6],
    runs: 40,
  },
  "other users' queue is not ours": {
    code: ['model.cc', 'std::min(rivals_.foreign(), own)', '0'],
    line: 'seed=1 down=4 rtt=100 queue=40 cubics=4 begin=3 from=6 seconds=20',
    keeps: ['use', '>', 0.3],
    runs: 100,
  },
  "a shorter queue lowers the estimate of the others' queue": {
    code: ['model.cc', 'Shorten(delay_.queue())', 'Shorten(INT64_MAX)'],
    line: 'seed=14 down=3.54 up=0.654 rtt=331 flows=1 seconds=19 queue=497 cubics=3 begin=0 from=14 cubicsUntil=12 restFrom=12 restUntil=14',
    keeps: ['median', '<', 116.0],
  },
  'a pause does not measure the line': {
    code: ['model.cc', 'rivals_.Pauses(sent_at)', 'false'],
    line: 'seed=4 down=2.25 up=2.65 rtt=207 flows=1 seconds=35 queue=851 cubics=3 begin=0 from=10',
    keeps: ['use', '>', 0.38],
    runs: 40,
  },
  'a pause ends when the queue is empty': {
    code: ['rivals.h', 'IsEmpty(pause_.rest, sight)) pause_', 'false) pause_'],
    line: 'seed=34 down=7 rtt=50 queue=800 seconds=25 downCapacity=383:0.4,201:0.7,332:1.9,155:2.3,375:2.1,224:2.2,330:0.7,488:0,385:0.2,271:0.4',
    keeps: ['use', '>', 0.82],
  },
  'an empty queue makes pauses needless': {
    code: ['rivals.h', 'now < needless_until_', 'false'],
    line: 'seed=31 down=7 rtt=58 queue=800 seconds=25 downCapacity=372:0.2,394:1.6,191:0.2,252:1.0,101:0.6,327:2.4,184:0.2,363:0,366:0.7,265:2.2',
    keeps: ['use', '>', 0.854],
  },
  'a queue that a lower rate leaves starts a pause': {
    code: ['rivals.h', 'stuck = excess &&', 'stuck = false &&'],
    line: 'seed=21 down=4.63 up=4.29 rtt=149 flows=8 seconds=30 queue=582 jitter=4.7 loss=0.0725 burst=1 rerouteAt=6 longer=193 from=12',
    keeps: ['use', '>', 0.8],
  },
  'a doubtful pause is repeated soon': {
    code: ['rivals.h', 'again = doubtful_', 'again = false'],
    line: 'seed=32 down=3.55 up=2.98 rtt=14.1 flows=1 seconds=15 queue=873 cubics=1 begin=0 from=10',
    keeps: ['use', '>', 0.31],
    runs: 40,
  },
  'the queue behind a floor starts no further pause': {
    code: ['rivals.h', 'Floor(now) > 0 ? pause_.queue : 0', '0'],
    line: 'seed=15 down=7.2 up=2.07 rtt=26.4 flows=8 seconds=35 queue=189 cubics=1 begin=0 from=10',
    keeps: ['use', '>', 0.546],
  },
  'a starved sender raises its floor faster': {
    code: ['rivals.h', 'starved ? 1.5 : 1.1', '1.1'],
    line: 'seed=37 down=9.91 up=1.51 rtt=22 flows=1 seconds=35 queue=175 jitter=4.28 cubics=3 begin=5 from=10',
    keeps: ['use', '>', 0.357],
  },
  'the floor may start from the recent rate': {
    code: ['rivals.h', 'kShare * sight.peak', '0.0'],
    line: 'seed=61 down=7.29 up=6.69 rtt=42.5 flows=8 seconds=35 queue=413 cubics=1 begin=5 from=10',
    keeps: ['use', '>', 0.312],
  },
  'the floor follows the rate that arrives': {
    code: ['rivals.h', 'std::min(floor_, sight.peak)', 'floor_'],
    line: 'seed=30 down=6 rtt=59 police=52 jitter=53 rerouteAt=3 longer=188 seconds=30 from=6',
    keeps: ['waste', '<', 1.42],
  },
  'the floor does not flood a longer path': {
    code: ['rivals.h', 'sight.now < alone_until_', 'false'],
    line: 'seed=20 down=5.93 up=4.38 rtt=431 flows=1 seconds=35 queue=355 rerouteAt=6 longer=158 from=12',
    keeps: ['delay', '<', 213.0],
  },
  'a steady remainder of the queue is a longer path': {
    code: ['model.cc', 'if (longer > 0)', 'if (false)'],
    line: 'seed=27 down=6.51 up=1.78 rtt=15.8 flows=8 seconds=35 queue=212 jitter=0.596 rerouteAt=6 longer=118 from=12',
    keeps: ['delay', '<', 80.8],
  },
  'a slow sender keeps enough arrivals for a rate': {
    code: ['meter.h', 'last_.total - point.total >= kLeastBytes;\n    };', 'true;\n    };'],
    line: 'seed=23 way=kcp down=3 rtt=5 flows=1 police=25 steps=16000:0.02,99000:1 seconds=24 from=16',
    keeps: ['use', '>', 0.118],
  },
  'the cap of TCP links has a least rate': {
    code: ['trim.h', 'std::max(peak(), kLeastPeak)', 'peak()'],
    line: 'seed=21 way=tcp down=3 rtt=420 flows=1 police=25 steps=16000:0.04,99000:1 seconds=24 from=0',
    keeps: ['use', '>', 0.565],
  },
  'TCP links keep most of their best rate': {
    code: ['trim.h', '1.25 : 0.85', '1.25 : 0'],
    line: 'seed=10 down=12.5 up=8.85 rtt=29.5 flows=8 seconds=35 way=tcp queue=428 cubics=1 begin=5 from=10',
    keeps: ['use', '>', 0.28],
  },
  'TCP links that stay slow get a trial': {
    code: ['trim.h', 'slow ? doubts_ + 1 : 0', '0'],
    line: 'seed=15 down=7.47 up=5.34 rtt=583 flows=8 seconds=35 way=tcp queue=353 loss=0.457 burst=3 lossAt=8 lossThen=4.91 from=10',
    keeps: ['use', '>', 0.733],
  },
  'TCP links that keep a queue get a trial': {
    code: ['trim.h', 'period.queue > target / 2', 'false'],
    line: 'seed=18 down=22.5 up=0.5 rtt=95.6 flows=1 seconds=15 way=tcp loss=0.0762 burst=1 queue=102 jitter=40.3',
    keeps: ['use', '>', 0.379],
  },
  'a trial ends when it lengthens a short queue': {
    code: ['trim.h', 'queue > trial_.most_queue', 'false'],
    line: 'seed=13 down=5.37 up=0.724 rtt=24 flows=8 seconds=25 way=tcp queue=482',
    keeps: ['delay', '<', 109.0],
  },
  "a trial that carries more shows the line's own loss": {
    code: ['model.cc', 'Adopt(found->own_loss)', 'Adopt(Count{})'],
    line: 'seed=15 down=7.47 up=5.34 rtt=583 flows=8 seconds=35 way=tcp queue=353 loss=0.457 burst=3 lossAt=8 lossThen=4.91 from=10',
    keeps: ['use', '>', 0.764],
    runs: 20,
  },
  'a trial that carries more shows a longer path': {
    code: ['model.cc', 'found->longer_us > 0', 'false'],
    line: 'seed=4 down=3.55 up=1.52 rtt=486 flows=8 seconds=40 way=tcp queue=121 jitter=20 loss=5.05 burst=3 steps=362:0.51,168:0.68,4598:0.13,744:0.53,282:0.41,4299:0.45 lossThen=0 cubics=1 longer=68.6 rerouteAt=10.4 calmAt=20 lossAt=20 cubicsUntil=20 from=35',
    keeps: ['use', '>', 0.676],
  },
  'a queue that changes in a trial is no longer path': {
    code: ['trim.h', 'std::abs(period.queue - before.queue) < target', 'true'],
    line: 'seed=15 down=7.2 up=2.07 rtt=26.4 flows=8 seconds=35 way=tcp queue=189 cubics=1 begin=0 from=10',
    keeps: ['others', '>', 0.213],
  },
  'TCP links search only above their best rate': {
    code: ['model.cc', 'trims_ && rate_ < trim_.peak() ? trim_.peak() : full_rate_', 'full_rate_'],
    line: 'seed=18 down=5.49 up=0.881 rtt=506 flows=8 seconds=25 way=tcp police=130 loss=0.873 burst=3 steps=1992:0.19,1344:0.27,1887:0.78,962:0.36,1960:0.18,3278:0.93',
    keeps: ['waste', '<', 1.75],
  },
  'KCP does not inherit the ceiling of TCP links': {
    code: ['model.cc', '!trims_ && std::exchange(cut_while_trimming_, false)', 'false'],
    line: 'seed=3 down=8.59 up=5.18 rtt=35 flows=1 seconds=13 way=tcp queue=692 loss=11.4 burst=3 kcpAt=8 from=8',
    keeps: ['use', '>', 0.905],
    runs: 20,
  },
};

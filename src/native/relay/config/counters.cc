#include "counters.h"

#include "changes.h"

namespace arctic::relay {
namespace {

// Three of a peer's reports.
constexpr int64_t kFreshUs = 3'000'000;

// Each function here makes the type of src/engines that has its name. `Value` is a Digested.
template <typename Value>
Value FlowCounters(const ServiceCounters& of) {
  return {{"connections", of.connections}, {"active", of.active},   {"bytesIn", of.bytes_in},
          {"bytesOut", of.bytes_out},      {"refused", of.refused}, {"failed", of.failed}};
}

template <typename Value>
Value FlowDetail(const ServiceCounters& of) {
  Value opened = Value::Array();
  for (const auto& bucket : of.opened) opened.Push(bucket);
  return {{"reused", of.reused},
          {"timedOut", of.timed_out},
          {"limiterWaits", of.limiter_waits},
          {"limiterWaitMs", Duration{of.limiter_wait_us}},
          {"openMs", Duration{of.open_us}},
          {"opened", opened},
          {"unanswered", of.unanswered},
          {"suspended", of.suspended},
          {"resumed", of.resumed},
          {"notResumed", of.not_resumed},
          {"broken", of.broken}};
}

template <typename Value>
Value CarrierStats(const PathCounters& of, int64_t now_us) {
  const Value path{{"rttMs", Duration{of.rtt_us}},
                   {"leastRttMs", Duration{of.least_rtt_us}},
                   {"bytesSent", of.sent},
                   {"bytesRetransmitted", of.retransmitted}};
  Value json{{"idle", of.idle},
             {"leased", of.leased},
             {"dialed", of.dialed},
             {"accepted", of.accepted},
             {"reused", of.reused},
             {"failed", of.failed},
             {"turnedAway", of.turned_away},
             {"calledBack", of.called != 0},
             {"phase", NameOf(of.tcp.phase())},
             {"path", path}};
  if (of.port.api_links > 0) json.Set("apiLinks", of.port.api_links);
  const int64_t heard_at = std::max<int64_t>(of.tcp.proven_at(), of.datagrams.proven);
  if (heard_at != 0) json.Set("heardAgo", Age{heard_at, now_us});
  return json;
}

template <typename Value>
Value Judgement(const path::Finding& found, int64_t proven_at, int64_t now_us) {
  static constexpr const char* kCauses[] = {"silent", "no_route", "filtered", "stalled", "refused", "foreign", "size"};
  const auto age = [now_us](int64_t at) { return Value(Age{at, now_us}); };
  Value json{{"phase", NameOf(found.phase)}, {"heardAgo", proven_at == 0 ? nullptr : age(proven_at)}};
  if (found.failing_since == 0) return json;
  json.Set("failingFor", age(found.failing_since));
  if (found.tried_at != 0) json.Set("triedAgo", age(found.tried_at));
  json.Set("cause", kCauses[static_cast<size_t>(found.cause)]);
  return json;
}

template <typename Value>
Value PathActivity(const PathCounters& of, int64_t now_us) {
  const DatagramCounters& kcp = of.datagrams;
  const auto over_tcp = [&](const path::Finding& found) {
    Value json = Judgement<Value>(
        of.tcp.size.shut() ? path::Finding{path::Phase::kDown, of.tcp.size.failing_since(), path::Cause::kSize} : found,
        of.tcp.proven_at(), now_us);
    if (const uint16_t bytes = of.tcp.size.narrowed_to(); bytes != 0) json.Set("narrowedTo", bytes);
    return json;
  };
  const auto over_kcp = [&](const path::Transport& state) {
    return Judgement<Value>(state.Find(now_us, kcp.proven, of.renewed), kcp.proven, now_us);
  };
  return {{"dialedTcp", over_tcp(of.tcp.Find(now_us, of.renewed))},
          {"servedTcp", over_tcp(of.served.Find(now_us, of.tcp.opener_heard, of.renewed))},
          {"dialedKcp", over_kcp(of.kcp)},
          {"servedKcp", over_kcp(kcp.state)},
          {"carries", of.carries.load()},
          {"receivedBytes", of.received},
          {"remoteIp", of.remote},
          {"kcp",
           {{"carries", kcp.carries.load()},
            {"rttMs", kcp.rtt_us == 0 ? Value(nullptr) : Duration{kcp.rtt_us}},
            {"sentBytes", kcp.sent},
            {"receivedBytes", kcp.received}}}};
}

template <typename Value>
Value KcpStats(const LineCounters& of, path::Phase phase) {
  // The relay itself leads flows past a suspect association, so the choice of the transport stays.
  return {{"state", phase == path::Phase::kProbing ? "trying"
                    : phase == path::Phase::kDown  ? "unreachable"
                                                   : "up"},
          {"isSuspect", phase == path::Phase::kSuspect},
          {"roundTripMs", Duration{of.rtt_us}},
          // What this host misses itself is known before the peer has reported on enough.
          {"loss", of.loss_ppm == 0 && of.samples == 0 ? Value(nullptr) : static_cast<double>(of.loss_ppm) / 1e6},
          {"lossSamples", of.samples},
          {"flows", of.streams},
          {"bandwidthBits", of.bandwidth},
          {"parity", of.parity},
          {"sentDatagrams", of.sent},
          {"sentBytes", of.sent_bytes},
          {"receivedDatagrams", of.received},
          {"receivedBytes", of.received_bytes},
          {"missing", of.missing},
          {"recovered", of.recovered},
          {"repeated", of.repeated},
          {"repeatedBytes", of.repeated_bytes},
          {"remotePort", of.remote_port}};
}

template <typename Value>
Value LineDirection(const line::View& view, int64_t now_us) {
  const auto has = [&view](line::View::Flag flag) { return (view.flags & flag) != 0; };
  const bool fresh = now_us - view.at < kFreshUs;
  return {{"rateBits", view.bytes_per_second * 8},
          {"limitFound", has(line::View::kLimitFound)},
          {"baseRttMs", Duration{view.base_rtt_us}},
          {"queueMs", Duration{view.queue_us}},
          {"ownLoss", has(line::View::kLossKnown) ? view.own_loss_ppm / 1e6 : Value(nullptr)},
          {"congestionLoss", view.congestion_loss_ppm / 1e6},
          {"full", fresh && has(line::View::kFull)},
          {"shared", fresh && has(line::View::kShared)},
          {"cpuBound", fresh && has(line::View::kCpuBound)},
          {"ageMs", Age{view.at, now_us}},
          {"fresh", fresh}};
}

template <typename Value>
Value Sides(const std::map<std::string, std::shared_ptr<ServiceCounters>>& sides) {
  static const ServiceCounters kUnused;
  const auto side = [&sides](const std::string& name) {
    const auto found = sides.find(name);
    if (found == sides.end()) return FlowCounters<Value>(kUnused);
    Value counters = FlowCounters<Value>(*found->second);
    counters.Set("detail", FlowDetail<Value>(*found->second));
    return counters;
  };
  return {{"entry", side("entry")}, {"exit", side("exit")}};
}

template <typename Value>
Value Directions(const line::Ledger& ledger, int64_t now_us) {
  const line::View out = ledger.Outgoing(now_us), in = ledger.Incoming();
  if (out.at == 0 && in.at == 0) return nullptr;
  Value both(typename Value::Fields{});
  if (out.at != 0) both.Set("out", LineDirection<Value>(out, now_us));
  if (in.at != 0) both.Set("in", LineDirection<Value>(in, now_us));
  return both;
}

bool HasUplink(const std::string& path) { return path.find('/') != std::string::npos; }

}  // namespace

const char* NameOf(path::Phase phase) {
  static constexpr const char* kNames[] = {"probing", "up", "suspect", "down"};
  return kNames[static_cast<size_t>(phase)];
}

uint32_t Counters::NumberOf(const std::string& id) {
  ids_.push_back(id);
  return static_cast<uint32_t>(ids_.size() - 1);
}

std::shared_ptr<ServiceCounters> Counters::Service(const std::string& id, const char* side) {
  const std::lock_guard<std::mutex> lock(mutex_);
  auto& counters = services_[id][side];
  if (counters != nullptr) return counters;
  counters = std::make_shared<ServiceCounters>();
  counters->number = NumberOf(id);
  return counters;
}

void Counters::ForgetService(const std::string& id, const char* side) {
  const std::lock_guard<std::mutex> lock(mutex_);
  services_[id].erase(side);
  if (services_[id].empty()) services_.erase(id);
}

std::shared_ptr<PathCounters> Counters::Peer(const std::string& id) {
  const std::lock_guard<std::mutex> lock(mutex_);
  auto& counters = peers_[id];
  if (counters != nullptr) return counters;
  counters = std::make_shared<PathCounters>();
  counters->number = NumberOf(id);
  return counters;
}

std::shared_ptr<LineCounters> Counters::Line(const std::string& peer) {
  const std::lock_guard<std::mutex> lock(mutex_);
  auto& counters = lines_[peer];
  if (counters == nullptr) counters = std::make_shared<LineCounters>();
  return counters;
}

void Counters::ForgetLine(const std::string& peer) {
  const std::lock_guard<std::mutex> lock(mutex_);
  lines_.erase(peer);
}

void Counters::SetRemote(PathCounters* path, std::string address) {
  const std::lock_guard<std::mutex> lock(mutex_);
  path->remote = std::move(address);
}

void Counters::SetCongestionControl(const std::string& name) {
  const std::lock_guard<std::mutex> lock(mutex_);
  congestion_control_ = name;
}

std::string Counters::TakeUsage() {
  Usage::Taken taken;
  for (ThreadCounters& thread : threads) thread.usage.Take(&taken);
  const std::lock_guard<std::mutex> lock(mutex_);
  return UsageJson(taken, [this](uint32_t number) { return Json(ids_[number]).text(); });
}

Json Counters::Stats(int64_t now_us, ToldStats* told) const {
  const std::lock_guard<std::mutex> lock(mutex_);
  Json loads = Json::Array(), recent = Json::Array();
  for (const ThreadCounters& thread : threads) loads.Push({{"busyMs", Millis(thread.busy_us)}, {"flows", thread.flows}});
  const Json services =
      told->services.Take(services_, [](auto none, auto&, auto& sides) { return Sides<decltype(none)>(sides); });
  const Json carriers =
      told->carriers.Take(peers_, [&](auto none, auto&, auto& of) { return CarrierStats<decltype(none)>(*of, now_us); });
  const Json kcp = told->kcp.Take(
      lines_, [&](auto none, auto& id, auto& of) { return KcpStats<decltype(none)>(*of, peers_.at(id)->kcp.phase()); });
  const Json lines =
      told->lines.Take(atlas->All(), [&](auto none, auto&, auto& of) { return Directions<decltype(none)>(*of, now_us); });
  Json activity = Json::Object();
  if (std::any_of(peers_.begin(), peers_.end(), [](const auto& one) { return HasUplink(one.first); })) {
    activity = told->activity.Take(
        peers_, [&](auto none, auto& id, auto& of) { return HasUplink(id) ? PathActivity<decltype(none)>(*of, now_us) : none; });
    for (const auto& [id, counters] : peers_) {
      if (counters->in_use != 0 && now_us - counters->in_use < path::kDownUs) recent.Push(id);
    }
  }
  return {{"congestionControl", congestion_control_},
          {"refused", {{"connections", stray_connections}, {"carriers", refused_carriers}, {"flows", refused_flows}}},
          {"retained", {{"bytes", retained.bytes}, {"budget", retained.budget}, {"overflows", retained.overflows}}},
          {"flows", flows + streams},
          {"threads", loads},
          {"services", services},
          {"carriers", carriers},
          {"kcp", kcp},
          {"lines", lines},
          {"activity", activity},
          {"recent", recent}};
}

}  // namespace arctic::relay

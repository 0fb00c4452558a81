#include "counters.h"

namespace arctic::relay {
namespace {

void Field(std::string* line, uint64_t value) {
  *line += '\t';
  *line += std::to_string(value);
}

void AddLine(std::string* text, const std::string& peer, const char* direction, const line::View& view, int64_t now_us) {
  if (view.at == 0) return;
  *text += "line\t" + peer + '\t' + direction;
  Field(text, view.bytes_per_second);
  for (const uint32_t value : {view.base_rtt_us, view.queue_us, view.own_loss_ppm, view.congestion_loss_ppm}) Field(text, value);
  Field(text, view.flags);
  Field(text, static_cast<uint64_t>(std::max<int64_t>(now_us - view.at, 0)));
  *text += '\n';
}

}  // namespace

std::shared_ptr<ServiceCounters> Counters::Service(const std::string& id, const char* side) {
  const std::lock_guard<std::mutex> lock(mutex_);
  auto& counters = services_[{id, side}];
  if (counters == nullptr) counters = std::make_shared<ServiceCounters>();
  return counters;
}

void Counters::ForgetService(const std::string& id, const char* side) {
  const std::lock_guard<std::mutex> lock(mutex_);
  services_.erase({id, side});
}

std::shared_ptr<PathCounters> Counters::Peer(const std::string& id) {
  const std::lock_guard<std::mutex> lock(mutex_);
  auto& counters = peers_[id];
  if (counters == nullptr) counters = std::make_shared<PathCounters>();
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

void Counters::SetCongestionControl(const std::string& name) {
  const std::lock_guard<std::mutex> lock(mutex_);
  congestion_control_ = name;
}

std::string Counters::Stats(int64_t now_us) const {
  const std::lock_guard<std::mutex> lock(mutex_);
  std::string text = "congestion\t" + congestion_control_ + "\nrefused";
  Field(&text, stray_connections);
  Field(&text, refused_carriers);
  Field(&text, refused_flows);
  text += "\nretained";
  for (const auto* value : {&retained.bytes, &retained.budget, &retained.overflows}) Field(&text, *value);
  text += "\nflows";
  Field(&text, flows + streams);
  for (const ThreadCounters& thread : threads) {
    text += "\nthread";
    Field(&text, thread.busy_us);
    Field(&text, thread.flows);
  }
  text += '\n';
  for (const auto& [name, counters] : services_) {
    text += "service\t" + name.first + '\t' + name.second;
    for (const auto* value : {&counters->connections, &counters->active, &counters->bytes_in, &counters->bytes_out,
                              &counters->refused, &counters->failed, &counters->reused, &counters->timed_out,
                              &counters->limiter_waits, &counters->limiter_wait_us, &counters->open_us}) {
      Field(&text, *value);
    }
    for (const auto& value : counters->opened) Field(&text, value);
    for (const auto* value : {&counters->unanswered, &counters->suspended, &counters->resumed, &counters->not_resumed, &counters->broken}) {
      Field(&text, *value);
    }
    text += '\n';
  }
  for (const auto& [id, counters] : peers_) {
    text += "peer\t" + id;
    for (const auto* value :
         {&counters->idle, &counters->leased, &counters->dialed, &counters->accepted, &counters->reused, &counters->failed,
          &counters->rtt_us, &counters->sent, &counters->retransmitted, &counters->least_rtt_us, &counters->turned_away,
          &counters->called}) {
      Field(&text, *value);
    }
    Field(&text, static_cast<uint64_t>(counters->tcp.phase()));
    text += '\n';
  }
  for (const auto& [id, counters] : lines_) {
    text += "kcp\t" + id;
    Field(&text, static_cast<uint64_t>(peers_.at(id)->kcp.phase()));
    for (const auto* value :
         {&counters->rtt_us, &counters->loss_ppm, &counters->samples, &counters->streams, &counters->bandwidth,
          &counters->parity, &counters->sent, &counters->sent_bytes, &counters->received, &counters->received_bytes,
          &counters->missing, &counters->recovered, &counters->repeated,
          &counters->repeated_bytes}) {
      Field(&text, *value);
    }
    text += '\n';
  }
  for (const auto& [id, ledger] : atlas->All()) {
    AddLine(&text, id, "out", ledger->Outgoing(now_us), now_us);
    AddLine(&text, id, "in", ledger->Incoming(), now_us);
  }
  return text;
}

}  // namespace arctic::relay

// Two real KCP bundles, joined by one or two lines under a virtual clock. End 0 has the clients: downloads and a terminal.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <map>

#include "../../../src/native/kcp/association.h"
#include "../line/wire.h"

namespace simulation {

struct Uplink {
  WireSettings down, up;
  bool standby = false;
  // It loses everything in this period.
  int64_t dead_from = INT64_MAX, dead_until = INT64_MAX;
};

class Site {
 public:
  using Stream = arctic::kcp::Stream;

  // `shared`: all uplinks lead through the first one's line, with their own further delay.
  Site(std::vector<Uplink> uplinks, uint64_t seed, bool shared = false) : uplinks_(std::move(uplinks)), shared_(shared) {
    const arctic::Key keys[2] = {{1}, {2}};
    for (int end : {0, 1}) bundles_[end] = std::make_shared<arctic::kcp::Bundle>(end == 0, 8192, nullptr, nullptr);
    bundles_[0]->name = bundles_[1]->name = 1;
    for (const Uplink& uplink : uplinks_) {
      for (int end : {0, 1}) {
        arctic::kcp::Settings settings;
        settings.silence = INT64_MAX / 2;
        // A host without uplinks has a bundle for each association.
        if (uplinks_.size() > 1) settings.bundle = bundles_[end];
        const auto rtt = end == 0 ? static_cast<int64_t>(2 * uplink.down.delay) : 200'000;
        lanes_[end].push_back(Lane{{end == 0 ? uplink.up : uplink.down, seed++}});
        Lane& lane = lanes_[end].back();
        lane.association =
            std::make_unique<arctic::kcp::Association>(end == 0, keys[end], keys[1 - end], 7, Clock(end), rtt, settings);
        lane.association->standby = uplink.standby;
        lane.association->want_ping = true;
        bundles_[end] = lane.association->bundle().shared_from_this();
      }
    }
    terminal_ = Open();
  }

  void Download(uint64_t bytes) {
    Stream* stream = Open();
    left_[stream->conversation] = bytes;
    wanted += bytes;
    bundles_[0]->Write(stream, buffer_, 1);
    Wake(0);
  }
  void RunUntil(int64_t until) {
    while (now < until) Step();
  }
  void Step() {
    now += 250;
    if (typed_at_ == 0 && now - echoed_at_ >= 50'000 && typing) {
      typed_at_ = now;
      bundles_[0]->Write(terminal_, buffer_, 64);
      Wake(0);
    }
    for (int end : {0, 1}) {
      for (Lane& lane : lanes_[end]) lane.wire.Deliver(now);
    }
    for (int end : {0, 1}) Serve(end);
    if (received < wanted) pause = std::max(pause, now - received_at_);
    if (received == wanted) received_at_ = now;
    if (typed_at_ != 0) pause = std::max(pause, now - typed_at_);
  }
  uint64_t BytesOn(size_t uplink) const { return lanes_[0][uplink].bytes + lanes_[1][uplink].bytes; }

  int64_t now = 0, pause = 0;
  uint64_t received = 0, wanted = 0;
  bool typing = false, downloads_avoid_standby = false;
  std::vector<double> echoes;

 private:
  struct Lane {
    Wire wire;
    std::unique_ptr<arctic::kcp::Association> association = nullptr;
    int64_t due = 0;
    uint64_t bytes = 0;
  };

  static uint8_t ByteAt(uint64_t offset) { return static_cast<uint8_t>(offset ^ offset >> 8 ^ offset >> 16); }
  int64_t Clock(int end) const { return now + 1'000'000'000 + end * 7'777'777'777; }
  Stream* Open() {
    Stream* stream = bundles_[0]->Open();
    stream->owner = this;
    return stream;
  }
  void Wake(int end) {
    for (Lane& lane : lanes_[end]) lane.due = 0;
  }
  void Read(int end, Stream* stream) {
    stream->told_readable = false;
    while (const size_t got = bundles_[end]->Peek(stream, buffer_, sizeof buffer_)) {
      bundles_[end]->Consume(stream, got, Clock(end));
      if (stream == terminal_) {
        echoes.push_back(static_cast<double>(now - std::exchange(typed_at_, 0)));
        echoed_at_ = now;
      } else if (stream->conversation == terminal_->conversation) {
        bundles_[1]->Write(stream, buffer_, got);
      } else if (end == 1) {
        stream->avoids_standby = downloads_avoid_standby;
        sources_.push_back(stream);
      } else {
        for (size_t at = 0; at < got; at += 1) {
          if (buffer_[at] != ByteAt(offsets_[0][stream->conversation] + at)) abort();
        }
        offsets_[0][stream->conversation] += got;
        received += got;
        received_at_ = now;
      }
    }
  }
  void Fill() {
    for (Stream* stream : sources_) {
      uint64_t &left = left_[stream->conversation], &offset = offsets_[1][stream->conversation];
      while (left > 0 && bundles_[1]->Writable(stream)) {
        const size_t length = std::min<uint64_t>(left, sizeof buffer_);
        for (size_t at = 0; at < length; at += 1) buffer_[at] = ByteAt(offset++);
        bundles_[1]->Write(stream, buffer_, length);
        left -= length;
      }
    }
  }
  // As the endpoint does it: the lead first, and all again after a hand-over.
  void Serve(int end) {
    arctic::kcp::Bundle& bundle = *bundles_[end];
    bundle.opened.clear();
    bundle.writable.clear();
    for (Stream* stream : std::exchange(bundle.readable, {})) Read(end, stream);
    for (const bool leading : {true, false}) {
      for (size_t index = 0; index < uplinks_.size(); index += 1) {
        Lane& lane = lanes_[end][index];
        if (now < lane.due || leading != (bundle.lanes.lead() == lane.association.get())) continue;
        if (end == 1) Fill();
        Send(end, index);
        if (bundle.TakeHandedOver()) Wake(end);
      }
    }
  }
  void Send(int end, size_t index) {
    Lane& lane = lanes_[end][index];
    const Uplink& uplink = uplinks_[index];
    batch_.Clear();
    // An acceptor is silent until it has heard the dialer.
    if (end == 0 || lane.association->totals().received > 0) lane.association->Send(Clock(end), &batch_);
    const uint8_t* at = batch_.bytes();
    for (size_t datagram = 0; datagram < batch_.count(); at += batch_.length(datagram++)) {
      const size_t length = batch_.length(datagram);
      lane.bytes += length + 28;
      lanes_[end][shared_ ? 0 : index].wire.Send(
          now, length + 28, [this, end, index, &uplink, bytes = std::vector(at, at + length)]() mutable {
            if (now >= uplink.dead_from && now < uplink.dead_until) return;
            lanes_[1 - end][index].association->Receive(bytes.data(), bytes.size(), Clock(1 - end));
            Wake(1 - end);
          });
    }
    // The relay's timers count milliseconds.
    const int64_t wait = std::min<int64_t>(lane.association->NextAt(Clock(end)) - Clock(end), 1'000'000);
    lane.due = now + (wait + 999) / 1000 * 1000;
  }

  const std::vector<Uplink> uplinks_;
  const bool shared_;
  std::shared_ptr<arctic::kcp::Bundle> bundles_[2];
  std::deque<Lane> lanes_[2];
  std::vector<Stream*> sources_;
  std::map<uint32_t, uint64_t> left_, offsets_[2];
  Stream* terminal_;
  int64_t typed_at_ = 0, echoed_at_ = 0, received_at_ = 0;
  arctic::kcp::Batch batch_;
  uint8_t buffer_[16384] = {};
};

}  // namespace simulation

// Two real KCP associations on the wires, with bulk flows and a terminal.
#pragma once

#include <utility>

#include "../../fuzz/kcp/solo.h"
#include "wire.h"

namespace simulation {

class Pair {
 public:
  using Association = arctic::kcp::Solo;
  using Stream = arctic::kcp::Stream;

  struct End {
    std::shared_ptr<arctic::line::Ledger> ledger;
    std::unique_ptr<Association> association;
    Wire* out = nullptr;
    // Each host's clock has its own beginning.
    int64_t clock = 0, due = 0, stalled_until = 0;
    std::vector<std::pair<int64_t, std::vector<uint8_t>>> inbox;
    std::vector<Stream*> bulk;
    uint64_t received = 0, wire = 0;
  };

  // End 0 sends on `there`. The wall clocks differ from the truth by `wall_error`.
  Pair(const int64_t* now, Wire* there, Wire* back, int64_t rtt, int64_t wall_error) : now_(*now) {
    const arctic::Key keys[2] = {{1}, {2}};
    for (int which : {0, 1}) {
      End& end = ends[which];
      end.clock = 1'000'000'000 + which * 7'777'777'777 + wall_error;
      arctic::kcp::Settings settings;
      settings.ledger = end.ledger = std::make_shared<arctic::line::Ledger>([wall = wall_error - end.clock] { return wall; });
      end.association = std::make_unique<Association>(which == 0, keys[which], keys[1 - which], 7, end.clock, rtt, settings);
      end.out = which == 0 ? there : back;
      end.association->Ping();
    }
    terminal_ = Open();
  }

  // End 0 sends on `count` flows, and end 1 on `back` further ones.
  void AddFlows(int count, int back) {
    for (int flow = 0; flow < count; flow += 1) ends[0].bulk.push_back(Open());
    for (int flow = 0; flow < back; flow += 1) ends[0].association->Write(Open(), bytes_, 1);
    last_forward_ = terminal_->conversation + static_cast<uint32_t>(count);
    ends[0].due = 0;
  }
  void Step() {
    if (typing && typed_at_ == 0) {
      typed_at_ = now_;
      ends[0].association->Write(terminal_, bytes_, 64);
      ends[0].due = 0;
    }
    for (int which : {0, 1}) {
      End& end = ends[which];
      if (now_ < end.stalled_until) continue;
      if (now_ >= end.due) Serve(&end, &ends[1 - which]);
      if (stall_us > 0 && random_() % 400 == 0) end.stalled_until = now_ + static_cast<int64_t>(random_() % (2 * stall_us));
    }
  }
  void SetSending(bool sending) {
    if (std::exchange(sending_, sending) != sending) ends[0].due = ends[1].due = 0;
  }
  arctic::line::View Outgoing() const { return ends[0].ledger->Outgoing(now_ + ends[0].clock); }

  End ends[2];
  bool typing = false;
  // Each host stops for about this long, ten times a second.
  uint64_t stall_us = 0;
  std::vector<double> echoes;

 private:
  Stream* Open() {
    Stream* stream = ends[0].association->Open();
    stream->owner = this;
    return stream;
  }
  void Read(End* end, Stream* stream) {
    stream->told_readable = false;
    while (const size_t got = end->association->Peek(stream, bytes_, sizeof bytes_)) {
      end->association->Consume(stream, got, now_ + end->clock);
      if (stream->conversation != terminal_->conversation) {
        end->received += got;
      } else if (stream != terminal_) {
        end->association->Write(stream, bytes_, got);
      } else {
        echoes.push_back(static_cast<double>(now_ - std::exchange(typed_at_, 0)));
      }
    }
  }
  void Serve(End* end, End* other) {
    Association& association = *end->association;
    for (auto& [at, bytes] : std::exchange(end->inbox, {}))
      association.Receive(bytes.data(), bytes.size(), now_ + end->clock, now_ - at);
    for (Stream* stream : std::exchange(association.opened, {})) {
      if (stream->conversation > last_forward_) end->bulk.push_back(stream);
    }
    for (Stream* stream : std::exchange(association.readable, {})) Read(end, stream);
    for (Stream* stream : end->bulk) {
      while (sending_ && association.Writable(stream)) association.Write(stream, bytes_, sizeof bytes_);
    }
    do {
      batch_.Clear();
      association.Send(now_ + end->clock, &batch_);
      const uint8_t* at = batch_.bytes();
      for (size_t index = 0; index < batch_.count(); at += batch_.length(index++)) {
        end->wire += batch_.length(index) + 28;
        end->out->Send(now_, batch_.length(index) + 28,
                       [this, other, bytes = std::vector(at, at + batch_.length(index))]() mutable {
                         other->inbox.emplace_back(now_, std::move(bytes));
                         other->due = 0;
                       });
      }
    } while (batch_.room() <= arctic::kcp::Batch::kMost / 2);
    // The relay's timers count milliseconds.
    const int64_t wait = std::min<int64_t>(association.NextAt(now_ + end->clock) - now_ - end->clock, 1'000'000);
    end->due = now_ + (wait + 999) / 1000 * 1000;
  }

  const int64_t& now_;
  std::mt19937_64 random_;
  Stream* terminal_;
  int64_t typed_at_ = 0;
  uint32_t last_forward_ = UINT32_MAX;
  bool sending_ = true;
  arctic::kcp::Batch batch_;
  uint8_t bytes_[16384] = {};
};

}  // namespace simulation

// The part of Flows that lets a flow outlive its link (ops/docs/carrier-format.md, "Resuming a flow").
#include <errno.h>
#include <openssl/rand.h>
#include <string.h>

#include "flows.h"

namespace arctic::relay {
namespace {

// A bulk flow is acknowledged after so many bytes. Liveness sends the acknowledgements of all others. At 512 KiB the ACKs cost a
// fast flow a tenth of its rate.
constexpr uint64_t kAckEvery = 2 * 1024 * 1024;
// A shorter read would waste too much of its piece, and is copied.
constexpr size_t kBulkRead = 48 * 1024;
// More than all buffers and windows on the way. A flow gets there only while its ACKs wait behind data that is not read. Windows
// grow with the host's memory, and so does this limit.
constexpr uint64_t kMostRetained = 128 * 1024 * 1024;
constexpr int64_t kLogEveryUs = 1000 * 1000;
// The resets of all links of an agent that has ended arrive within this time.
constexpr int64_t kWitnessUs = 50 * 1000;

}  // namespace

// Ids count up from a random start, so a thread repeats none of its own, and meets another's only by a chance of about 2^-30.
void Flows::Enlist(Flow* flow) {
  Link* link = flow->link;
  if (flow->side == Side::kEntry) {
    if (next_id_ == 0) RAND_bytes(reinterpret_cast<uint8_t*>(&next_id_), sizeof next_id_);
    flow->open.id = next_id_++;
    flow->resume.opened_under = link->session->id;
  }
  flow->resume.peer = link->peer;
  if (flow->open.id != 0) link->peer->roster->Put(flow->side, flow->open.id, thread_.index(), flow);
}

void Flows::Delist(Flow* flow) {
  if (flow->open.id == 0) return;
  EndSuspension(flow);
  Roster& roster = *flow->resume.peer->roster;
  const bool entry_knows = flow->received == Ended::kReset || flow->resume.acknowledged > 0;
  if (flow->side == Side::kEntry || entry_knows) {
    roster.Remove(flow->side, flow->open.id);
  } else {
    roster.StrikeOff(flow->open.id, thread_.now());
  }
}

void Flows::Unopen(Flow* flow) {
  Delist(flow);
  flow->resume.peer->roster->AddLost(std::exchange(flow->open.id, 0));
  flow->told = 0;
  flow->resume.attempt = 0;
  flow->resume.reopens += 1;
}

Flows::Rooms Flows::TakeRooms(Flow* flow, size_t record, size_t frames) {
  Rooms rooms{0, record};
  while (flow->resume.in_bulk && flow->open.id != 0 && rooms.count < frames) {
    Piece* piece = replays_.Take(kMaxPayload, flow->resume.replay.size());
    if (piece == nullptr) break;
    rooms.pieces[rooms.count++] = piece;
    rooms.each = std::min<size_t>(record, piece->capacity);
  }
  rooms.count = std::max<size_t>(rooms.count, 1);
  return rooms;
}

// Each frame leaves before the next is retained, because retaining may drop older pieces and overwrites the payload.
void Flows::Forward(Flow* flow, const Rooms& rooms, size_t bytes) {
  Link* link = flow->link;
  flow->resume.in_bulk = bytes >= kBulkRead;
  for (size_t at = 0; at < rooms.count; at += 1) {
    const size_t length = std::min(bytes, rooms.each);
    const uint8_t* data = Retain(flow, rooms.pieces[at], length);
    bytes -= length;
    flow->bytes_in += length;
    // A flow that has just lost its link sends the rest when it resumes.
    if (length == 0 || link->dead) continue;
    flow->told = flow->bytes_in;
    links_.SendData(link, data, length);
  }
}

const uint8_t* Flows::Retain(Flow* flow, Piece* room, size_t length) {
  if (room == nullptr && flow->open.id == 0) return links_.payload();
  Continuity& resume = flow->resume;
  const uint64_t most = std::max(kMostRetained, thread_.limits().resume_budget / 2);
  if (resume.replay.size() > most) resume.replay.DropBefore(resume.replay.end() - most);
  if (room != nullptr && length >= kBulkRead) {
    room->size = static_cast<uint32_t>(length);
    resume.replay.Append(&replays_, room);
    return room->bytes();
  }
  if (room != nullptr) {
    memcpy(links_.payload(), room->bytes(), length);
    replays_.Give(room);
  }
  const bool was_whole = resume.whole();
  resume.replay.Append(&replays_, links_.payload(), length);
  if (was_whole && !resume.whole()) thread_.counters().retained.overflows += 1;
  return links_.payload();
}

// True once the link has had all that the flow has said.
bool Flows::Repeat(Flow* flow) {
  size_t budget = kBudget;
  while (flow->told < flow->said()) {
    Link* link = flow->link;
    if (flow->dead || link == nullptr || !link->writable || flow->suspended()) return false;
    if (flow->told == flow->bytes_in) {
      SendFinish(flow);
      return false;
    }
    if (budget == 0) {
      thread_.Queue(flow);
      return false;
    }
    const size_t length = flow->resume.replay.Copy(flow->told, links_.payload(), link->record);
    budget -= std::min(budget, length);
    flow->told += length;
    links_.SendData(link, links_.payload(), length);
  }
  return true;
}

bool Flows::IsFragile(const Flow* flow) const { return !flow->resume.whole() || thread_.limits().resume_timeout == 0; }

bool Flows::CanResume(const Flow* flow) const { return flow->resumable() && !IsFragile(flow) && !flow->resume.peer_is_fragile; }

void Flows::Acknowledge(Flow* flow, bool at_once) {
  Link* link = flow->link;
  if (flow->dead || flow->open.id == 0 || link == nullptr || flow->sent == Ended::kReset) return;
  Continuity& resume = flow->resume;
  resume.told_fragile = IsFragile(flow);
  links_.Owe(link, {link->number, flow->heard(), resume.told_fragile});
  if (!at_once && flow->heard() - resume.reported < kAckEvery) return;
  resume.reported = flow->heard();
  links_.SendOwed(link);
}

void Flows::ReportFragility(Flow* flow) {
  if (!flow->suspended() && flow->resume.told_fragile != IsFragile(flow)) Acknowledge(flow, true);
}

bool Flows::OnAck(Link* link, const Ack& ack) {
  if (ack.flow > link->number) return false;
  if (Flow* tail = link->tail; tail != nullptr && tail->open.flow == ack.flow) {
    if (ack.offset == tail->said()) EndTail(link, true);
    return true;
  }
  Flow* flow = link->flow;
  if (flow == nullptr || ack.flow != link->number || flow->sent == Ended::kReset) return true;
  if (flow->open.id == 0) return false;
  Continuity& resume = flow->resume;
  resume.peer_is_fragile = ack.fragile;
  if (flow->suspended()) {
    if (Rewind(flow, ack.offset)) Proceed(flow);
    return true;
  }
  if (ack.offset < resume.acknowledged || ack.offset > flow->told) return false;
  resume.NoteAcknowledged(ack.offset);
  resume.replay.DropBefore(std::min(ack.offset, flow->bytes_in));
  return true;
}

// The flow has ended here, but the peer may still lack its last bytes. It no longer counts, and its link is free for the next.
void Flows::KeepTail(Flow* flow, Link* link) {
  Uncount(flow);
  flow->resume.rests_on = link;
  link->tail = flow;
}

void Flows::EndTail(Link* link, bool delivered) {
  Flow* tail = std::exchange(link->tail, nullptr);
  if (tail == nullptr) return;
  if (delivered) tail->resume.acknowledged = tail->said();
  End(tail);
  if (link->stream != nullptr && link->flow == nullptr) links_.Release(link);
}

void Flows::SuspendTail(Link* link) {
  Flow* tail = std::exchange(link->tail, nullptr);
  if (tail == nullptr) return;
  tail->resume.rests_on = nullptr;
  // It counts again, or a peer could leave any number of them behind.
  if (!tail->service->removed && capacity_.AdmitFlow(*tail->service, tail->side)) {
    flows_.insert(tail);
    Count();
    if (Suspend(tail, nullptr)) return;
  }
  End(tail);
}

bool Flows::Suspend(Flow* flow, const char* reason) {
  if (!flow->resumable() || thread_.limits().resume_timeout == 0) return false;
  flow->receipt = Receipt::kNone;
  limiter_.Settle(flow);
  Peer* peer = flow->resume.peer;
  if (flow->side == Side::kExit) peer->roster->AddMissing({flow->open.id, flow->resume.attempt});
  // After a failed attempt Resumption finds the next link, at its own pace.
  if (flow->suspended()) return true;
  flow->resume.suspended_at = thread_.now();
  flow->service->counters->suspended += 1;
  if (reason != nullptr && peer->roster->told_suspended.Due(thread_.now(), kLogEveryUs)) {
    thread_.Emit("suspended", {{"peer", peer->id}, {"reason", reason}});
  }
  // The last idle links show whether the exit has ended, if they stay untouched for a moment. The flow then waits for the beat.
  const auto witnesses = [this](const Path* path) {
    return path->counters->idle <= 2 && thread_.now() - path->counters->lost < kWitnessUs;
  };
  const bool waits = reason != nullptr && std::any_of(peer->configured_paths.begin(), peer->configured_paths.end(), witnesses);
  if (!frozen_ && !(waits && flow->side == Side::kEntry)) flow->owner->OnSuspended(flow);
  return true;
}

void Flows::EndSuspension(Flow* flow) {
  if (std::exchange(flow->resume.suspended_at, 0) == 0) return;
  flow->service->counters->suspended -= 1;
  if (flow->side == Side::kExit) flow->resume.peer->roster->RemoveMissing(flow->open.id);
}

void Flows::SendResume(Flow* flow) {
  Link* link = flow->link;
  uint8_t payload[kResumeLength];
  EncodeResume({link->number, flow->open.id, ++flow->resume.attempt, flow->heard(), flow->resume.opened_under}, payload);
  links_.Append(link, FrameType::kResume, payload, sizeof payload);
  thread_.Queue(flow);
}

bool Flows::Rewind(Flow* flow, uint64_t offset) {
  Continuity& resume = flow->resume;
  if (offset < resume.acknowledged || offset > flow->said() || offset < resume.replay.start()) {
    GiveUp(flow, "its data exceeded the memory for resuming");
    return false;
  }
  flow->told = offset;
  resume.NoteAcknowledged(offset);
  resume.replay.DropBefore(std::min(offset, flow->bytes_in));
  return true;
}

void Flows::Proceed(Flow* flow) {
  EndSuspension(flow);
  Continuity& resume = flow->resume;
  resume.joined_at = flow->moved_at = thread_.now();
  if (flow->fd >= 0) {
    resume.count += 1;
    flow->service->counters->resumed += 1;
    if (resume.peer->roster->told_resumed.Due(thread_.now(), kLogEveryUs)) thread_.Emit("resumed", {{"peer", resume.peer->id}});
  }
  thread_.Queue(flow);
  ReleaseWhenDone(flow);
}

// True if the flow has left the link, to be opened again.
bool Flows::OnResumeRefused(Flow* flow, int error) {
  Link* link = flow->link;
  const bool never_dialed = error == ENOENT && thread_.now() - flow->begun_at < Roster::kRememberedUs;
  // An agent that has crashed may have dialed. Its connection was reset, and has carried nothing.
  const bool harmless = error == ESTALE && flow->said() == 0;
  if (flow->connected() || !flow->resume.whole() || !flow->may_reopen() || !(never_dialed || harmless)) {
    NoteNotResumed(flow, "the peer no longer has it");
    return false;
  }
  SendReset(link, ECONNRESET);
  if (flow->link == nullptr) return true;
  flow->link = nullptr;
  link->flow = nullptr;
  links_.Release(link);
  if (!link->dead) flow->owner->OnReleased(link);
  Unopen(flow);
  flow->owner->OnSuspended(flow);
  return true;
}

// A flow without a socket has only waited for its last acknowledgement.
void Flows::NoteNotResumed(Flow* flow, const char* reason) {
  NoteBroken(flow, reason);
  if (flow->fd < 0) return;
  flow->service->counters->not_resumed += 1;
  thread_.Emit("not-resumed", {{"peer", flow->resume.peer->id}, {"reason", reason}});
}

void Flows::GiveUp(Flow* flow, const char* reason) {
  NoteNotResumed(flow, reason);
  Reset(flow, ECONNRESET);
}

}  // namespace arctic::relay

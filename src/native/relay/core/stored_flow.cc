#include "stored_flow.h"

#include "../../base/reader.h"

namespace arctic::relay {
namespace {

// Each record begins with one of these.
constexpr char kFlow = 'F', kRecollection = 'R';

void Put(std::string* out, uint64_t value, int width) {
  for (int shift = (width - 1) * 8; shift >= 0; shift -= 8) out->push_back(static_cast<char>(value >> shift));
}

void PutText(std::string* out, std::string_view text) {
  Put(out, text.size(), 1);
  out->append(text);
}

bool IsConsistent(const StoredFlow& flow) {
  constexpr uint64_t kMost = uint64_t{1} << 62;
  const bool ended = flow.sent_finish && flow.received_finish && flow.parked.empty();
  const bool times = flow.begun_at > 0 && flow.suspended_at > 0;
  const bool offsets = flow.bytes_in < kMost && flow.bytes_out < kMost && flow.retained.size() <= flow.bytes_in &&
                       flow.parked.size() <= flow.bytes_out && flow.acknowledged <= flow.bytes_in + (flow.sent_finish ? 1 : 0);
  const bool connecting = flow.side == Side::kExit && flow.has_socket && !flow.connected;
  return flow.open.id != 0 && (flow.has_socket || ended) && times && offsets && (connecting || !flow.connecting);
}

StoredFlow ReadFlow(Reader& in) {
  StoredFlow flow;
  flow.side = in.Flag() ? Side::kExit : Side::kEntry;
  for (bool* flag : {&flow.has_socket, &flow.transparent, &flow.connecting, &flow.connected, &flow.urgent, &flow.sent_finish,
                     &flow.received_finish}) {
    *flag = in.Flag();
  }
  const std::string open = in.Text();
  if (!DecodeOpen(reinterpret_cast<const uint8_t*>(open.data()), open.size(), &flow.open)) in.Fail();
  flow.peer = in.Text();
  flow.ends = in.Text();
  in.Array(&flow.opened_under);
  for (int64_t* time : {&flow.begun_at, &flow.suspended_at}) *time = static_cast<int64_t>(in.U64());
  for (uint64_t* value : {&flow.bytes_in, &flow.bytes_out, &flow.acknowledged, &flow.open_us}) *value = in.U64();
  flow.attempt = in.U32();
  flow.resumes = in.U32();
  const uint32_t parked = in.U32(), retained = in.U32();
  flow.parked = in.View(parked);
  flow.retained = in.View(retained);
  if (!IsConsistent(flow)) in.Fail();
  return flow;
}

Recollection ReadRecollection(Reader& in) {
  Recollection recollection;
  recollection.overflowed = in.Flag();
  recollection.sessions.resize(in.U8());
  for (SessionId& id : recollection.sessions) in.Array(&id);
  for (uint32_t count = in.U32(); count > 0 && in.ok(); count -= 1) {
    const uint64_t id = in.U64();
    recollection.ended.emplace_back(id, in.U16());
  }
  return recollection;
}

}  // namespace

std::string EncodeStoredFlow(const StoredFlow& flow) {
  std::string out(1, kFlow);
  for (const bool flag : {flow.side == Side::kExit, flow.has_socket, flow.transparent, flow.connecting, flow.connected,
                          flow.urgent, flow.sent_finish, flow.received_finish}) {
    Put(&out, flag ? 1 : 0, 1);
  }
  uint8_t open[kMaxOpen] = {};
  PutText(&out, {reinterpret_cast<const char*>(open), EncodeOpen(flow.open, open)});
  PutText(&out, flow.peer);
  PutText(&out, flow.ends);
  out.append(flow.opened_under.begin(), flow.opened_under.end());
  for (const int64_t time : {flow.begun_at, flow.suspended_at}) Put(&out, static_cast<uint64_t>(time), 8);
  for (const uint64_t value : {flow.bytes_in, flow.bytes_out, flow.acknowledged, flow.open_us}) Put(&out, value, 8);
  for (const size_t value : {size_t{flow.attempt}, size_t{flow.resumes}, flow.parked.size(), flow.retained.size()}) {
    Put(&out, value, 4);
  }
  return out;
}

std::string EncodeRecollection(const std::string& peer, const Recollection& recollection) {
  std::string out(1, kRecollection);
  PutText(&out, peer);
  Put(&out, recollection.overflowed ? 1 : 0, 1);
  Put(&out, recollection.sessions.size(), 1);
  for (const SessionId& id : recollection.sessions) out.append(id.begin(), id.end());
  Put(&out, recollection.ended.size(), 4);
  for (const auto& [id, error] : recollection.ended) {
    Put(&out, id, 8);
    Put(&out, error, 2);
  }
  return out;
}

std::optional<StoredState> DecodeStoredState(const uint8_t* bytes, size_t length) {
  Reader in(bytes, length);
  if (in.View(kStoredStateMagic.size()) != kStoredStateMagic) return std::nullopt;
  StoredState state;
  while (in.ok() && !in.done()) {
    const uint8_t kind = in.U8();
    if (kind == kFlow) {
      state.flows.push_back(ReadFlow(in));
    } else if (kind == kRecollection) {
      std::string peer = in.Text();
      state.recollections.emplace_back(std::move(peer), ReadRecollection(in));
    } else {
      in.Fail();
    }
  }
  return in.ok() ? std::optional(std::move(state)) : std::nullopt;
}

}  // namespace arctic::relay

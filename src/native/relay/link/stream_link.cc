// Flows over KCP: each has a conversation of its own, which carries the frames of a link without their tags, because the
// datagrams are sealed. Nothing is pooled: a conversation begins with its first segment.
#include "links.h"

namespace arctic::relay {
namespace {

kcp::Bundle& Of(const Link* link) { return *link->bundle; }

}  // namespace

Link* Links::OpenStream(kcp::Endpoint* endpoint, kcp::Line* line, kcp::Stream* stream, bool dialer) {
  auto* link = new Link();
  link->role = dialer ? Link::Role::kDialed : Link::Role::kAccepted;
  link->stage = Link::Stage::kEstablished;
  link->session = line->session;
  link->peer = directory_.PeerOf(line->session->peer);
  link->endpoint = endpoint;
  link->path = directory_.PathOf(link->peer, line->number);
  link->bundle = &line->association->bundle();
  link->stream = stream;
  link->writable = true;
  stream->owner = link;
  links_.insert(link);
  return link;
}

void Links::WriteStream(Link* link, const uint8_t* bytes, size_t length) {
  Of(link).Write(link->stream, bytes, length);
  // Only the bundle makes it writable again, because only that wakes the flow.
  link->writable = link->writable && Of(link).Writable(link->stream);
  link->stream->told_writable = link->writable;
  link->endpoint->Touch(Of(link));
}

void Links::ReadStream(Link* link) {
  size_t budget = kBudget;
  link->stalled = false;
  while (!link->dead && !link->stalled) {
    const size_t got = Of(link).Peek(link->stream, stream_scratch_.get(), kMaxFrame);
    if (got == 0) return;
    if (budget == 0) {
      thread_.Queue(link);
      return;
    }
    const size_t used = ParseStream(link, stream_scratch_.get(), got);
    if (link->dead) return;
    Of(link).Consume(link->stream, used, thread_.now());
    link->endpoint->Touch(Of(link));
    balancer_.Note(link, used);
    budget -= std::min(budget, used);
  }
}

// Answers how much it has taken: less than all when the local side is blocked.
size_t Links::ParseStream(Link* link, const uint8_t* bytes, size_t length) {
  size_t at = 0;
  while (at < length && !link->dead && !link->undecided()) {
    const auto waits = [link](FrameType type) { return link->flow != nullptr && link->flow->Delays(type); };
    if (link->data_left > 0) {
      if (waits(FrameType::kData)) break;
      const size_t part = std::min<size_t>(link->data_left, length - at);
      link->data_left -= static_cast<uint32_t>(part);
      const bool allowed = OnFrame(link, FrameType::kData, bytes + at, part);
      at += part;
      if (!allowed && !link->dead) Close(link, "a frame that the format does not allow");
      continue;
    }
    if (link->head.empty() && waits(static_cast<FrameType>(bytes[at]))) break;
    Header header;
    size_t wanted = kHeaderLength;
    if (link->head.size() >= kHeaderLength && DecodeHeader(link->head.data(), &header)) wanted += header.length;
    const size_t part = std::min(wanted - link->head.size(), length - at);
    link->head.insert(link->head.end(), bytes + at, bytes + at + part);
    at += part;
    if (link->head.size() < kHeaderLength) continue;
    if (!DecodeHeader(link->head.data(), &header) || header.type == FrameType::kRekey || IsConfirmation(header.type) ||
        header.type == FrameType::kPad) {
      Close(link, "a frame that the format does not allow");
      break;
    }
    if (header.type == FrameType::kData) {
      link->data_left = header.length;
      link->head.clear();
    } else if (link->head.size() == kHeaderLength + header.length) {
      const std::vector<uint8_t> frame = std::move(link->head);
      link->head.clear();
      if (header.type == FrameType::kOpen || header.type == FrameType::kResume) link->timer.Cancel();
      const bool allowed = OnFrame(link, header.type, frame.data() + kHeaderLength, header.length);
      if (!allowed && !link->dead) Close(link, "a frame that the format does not allow");
    }
  }
  link->stalled = !link->dead && at < length;
  return at;
}

// Orderly: what was written still arrives. Otherwise both ends forget it at once.
void Links::CloseStream(Link* link, bool orderly) {
  kcp::Stream* stream = link->stream;
  link->stream = nullptr;
  if (orderly) {
    Of(link).Finish(stream);
  } else {
    Of(link).Kill(stream);
  }
  link->endpoint->Touch(Of(link));
}

}  // namespace arctic::relay

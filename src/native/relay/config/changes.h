// Finds the entries of the statistics that have changed. A hub has thousands, and writing and parsing all of them each second
// would be most of its work at rest.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "json.h"

namespace arctic::relay {

// Written as the milliseconds since then. It counts as unchanged while it only grows.
struct Age {
  int64_t at_us, now_us;
};
// Written as milliseconds.
struct Duration {
  uint64_t us;
};

// Has the interface of Json, and writes nothing.
struct NoText {
  template <typename Any>
  NoText(const Any&) {}
  static NoText Object() { return nullptr; }
  static NoText Array() { return nullptr; }
  void Set(std::string_view, NoText) {}
  void Push(NoText) {}
};

// A JSON value with a digest of its content. `Text` is Json or NoText.
template <typename Text>
class Digested {
 public:
  using Fields = std::initializer_list<std::pair<std::string_view, Digested>>;

  Digested(std::nullptr_t) : Digested(nullptr, kNull) {}
  // Only for literals, whose address tells them apart.
  Digested(const char* text) : Digested(text, reinterpret_cast<uintptr_t>(text)) {}
  Digested(const std::string& text) : Digested(text, std::hash<std::string>{}(text)) {}
  template <typename Number, typename = std::enable_if_t<std::is_arithmetic_v<Number>>>
  Digested(Number number) : Digested(number, std::hash<Number>{}(number)) {}
  Digested(const std::atomic<uint64_t>& counter) : Digested(counter.load()) {}
  Digested(Age age) : Digested(std::max<int64_t>(age.now_us - age.at_us, 0) / 1000, static_cast<uint64_t>(age.at_us)) {}
  Digested(Duration span) : Digested(nullptr, span.us) {
    if constexpr (std::is_same_v<Text, Json>) text_ = Millis(span.us);
  }
  Digested(Fields fields) : Digested(Text::Object(), 1) {
    for (const auto& [name, value] : fields) Set(name, value);
  }
  static Digested Array() { return Digested(Text::Array(), 2); }

  void Set(std::string_view name, const Digested& value) {
    text_.Set(name, value.text_);
    Add(value.digest_ ^ name.size() << 56);
  }
  void Push(const Digested& value) {
    text_.Push(value.text_);
    Add(value.digest_);
  }
  const Text& text() const { return text_; }
  uint64_t digest() const { return digest_; }

  static constexpr uint64_t kNull = UINT64_MAX;

 private:
  Digested(Text text, uint64_t digest) : text_(std::move(text)), digest_(digest) {}

  void Add(uint64_t value) {
    digest_ = (digest_ ^ value) * 0x9e3779b97f4a7c15;
    digest_ ^= digest_ >> 32;
  }

  Text text_;
  uint64_t digest_;
};

// One object of the statistics, as its reader has it.
class Changes {
 public:
  // The entries that differ from the last call, and null for those that are gone. `all` is sorted by name.
  // `describe(none, name, entry)` gives a value of the type of `none`, or `none` itself to leave the entry out.
  template <typename Map, typename Describe>
  Json Take(const Map& all, const Describe& describe) {
    Json changed = Json::Object();
    auto told = told_.begin();
    const auto forget = [&] {
      changed.Set(told->first, nullptr);
      told = told_.erase(told);
    };
    for (const auto& [name, entry] : all) {
      while (told != told_.end() && told->first < name) forget();
      if (told == told_.end() || told->first != name) told = told_.emplace_hint(told, name, Digested<Json>::kNull);
      if (describe(Digested<NoText>(nullptr), name, entry).digest() != told->second) {
        // The counters may have moved on meanwhile, so the digest is that of the text.
        const Digested<Json> value = describe(Digested<Json>(nullptr), name, entry);
        told->second = value.digest();
        changed.Set(name, value.text());
      }
      ++told;
    }
    while (told != told_.end()) forget();
    return changed;
  }

 private:
  std::map<std::string, uint64_t> told_;
};

struct ToldStats {
  Changes services, carriers, kcp, lines, activity;
};

}  // namespace arctic::relay

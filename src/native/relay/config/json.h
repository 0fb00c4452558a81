// The relay's events, counters and flows reach TypeScript as JSON, in the shapes of
// src/engines/tproxy/{contract,native-events}.ts.
#pragma once

#include <atomic>
#include <cmath>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

namespace arctic::relay {

// One value as text. Braces make an object: `Json{{"peer", id}, {"path", {{"rttMs", 1.5}}}}`.
class Json {
 public:
  using Fields = std::initializer_list<std::pair<std::string_view, Json>>;

  Json(std::nullptr_t) : text_("null") {}
  Json(const char* text) { Quote(text); }
  Json(const std::string& text) { Quote(text); }
  template <typename Number, typename = std::enable_if_t<std::is_arithmetic_v<Number>>>
  Json(Number number) {
    if constexpr (std::is_same_v<Number, bool>) {
      text_ = number ? "true" : "false";
    } else if constexpr (std::is_integral_v<Number>) {
      text_ = std::to_string(number);
    } else {
      text_ = std::isfinite(number) ? std::to_string(number) : "null";
    }
  }
  Json(const std::atomic<uint64_t>& counter) : Json(counter.load()) {}
  Json(Fields fields) : text_("{}") {
    for (const auto& [name, value] : fields) Set(name, value);
  }
  static Json Object() { return Json(Fields{}); }
  static Json Array() {
    Json array(nullptr);
    array.text_ = "[]";
    return array;
  }

  // Adds a field to an object.
  void Set(std::string_view name, const Json& value) {
    Reopen();
    Quote(name);
    text_.append(1, ':').append(value.text_) += '}';
  }
  // Adds an element to an array.
  void Push(const Json& value) {
    Reopen();
    text_.append(value.text_) += ']';
  }
  const std::string& text() const { return text_; }

 private:
  void Reopen() {
    text_.pop_back();
    if (text_.size() > 1) text_ += ',';
  }
  void Quote(std::string_view text) {
    text_ += '"';
    for (const char c : text) {
      if (c == '"' || c == '\\') text_ += '\\';
      // No name or reason has a control character.
      text_ += static_cast<unsigned char>(c) < ' ' ? ' ' : c;
    }
    text_ += '"';
  }

  std::string text_;
};

// The milliseconds of so many microseconds.
inline Json Millis(uint64_t us) { return us % 1000 == 0 ? Json(us / 1000) : Json(static_cast<double>(us) / 1000); }

}  // namespace arctic::relay

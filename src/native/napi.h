// Argument and result conversion shared by the add-on's parts. System calls answer n >= 0 or -errno; only a
// wrong argument type throws, because that is a bug in our own TypeScript.
#pragma once

#include <node_api.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>

namespace arctic {

struct Bytes {
  uint8_t* data = nullptr;
  size_t length = 0;
};

// Both answer false for a value of another type.
inline bool ReadBytes(napi_env env, napi_value from, Bytes* to) {
  bool is_buffer = false;
  napi_is_buffer(env, from, &is_buffer);
  return is_buffer && napi_get_buffer_info(env, from, reinterpret_cast<void**>(&to->data), &to->length) == napi_ok;
}

inline bool ReadText(napi_env env, napi_value from, std::string* to) {
  size_t length = 0;
  if (napi_get_value_string_utf8(env, from, nullptr, 0, &length) != napi_ok) return false;
  to->resize(length);
  return napi_get_value_string_utf8(env, from, to->data(), length + 1, &length) == napi_ok;
}

// The arguments of one call. After a failed conversion `ok` is false and a TypeError is pending.
class Arguments {
 public:
  static constexpr size_t kMax = 8;

  Arguments(napi_env env, napi_callback_info info) : env_(env) {
    // Absent arguments are undefined.
    size_t count = kMax;
    if (napi_get_cb_info(env, info, &count, values_, nullptr, nullptr) != napi_ok) Fail("arguments are not readable");
  }

  bool ok() const { return ok_; }
  napi_value raw(size_t index) const { return values_[index]; }

  bool Has(size_t index) const {
    napi_valuetype type = napi_undefined;
    napi_typeof(env_, values_[index], &type);
    return type != napi_undefined && type != napi_null;
  }

  int32_t Int(size_t index) { return As<int32_t>(index); }

  // An integer, Bytes, optional Bytes or a string.
  template <typename Value>
  Value As(size_t index) {
    Value value{};
    if constexpr (std::is_same_v<Value, std::optional<Bytes>>) {
      if (Has(index)) value = As<Bytes>(index);
    } else if constexpr (std::is_same_v<Value, Bytes>) {
      if (!ReadBytes(env_, values_[index], &value)) Fail("a Buffer is expected");
    } else if constexpr (std::is_same_v<Value, std::string>) {
      if (!ReadText(env_, values_[index], &value)) Fail("a string is expected");
    } else {
      int64_t number = 0;
      if (napi_get_value_int64(env_, values_[index], &number) != napi_ok) Fail("a number is expected");
      value = static_cast<Value>(number);
    }
    return value;
  }

 private:
  void Fail(const char* message) {
    if (ok_) napi_throw_type_error(env_, nullptr, message);
    ok_ = false;
  }

  napi_env env_;
  napi_value values_[kMax] = {};
  bool ok_ = true;
};

inline napi_value Number(napi_env env, int64_t value) {
  napi_value result = nullptr;
  napi_create_int64(env, value, &result);
  return result;
}

inline void Export(napi_env env, napi_value exports, const char* name, napi_callback call) {
  napi_value function = nullptr;
  napi_create_function(env, name, NAPI_AUTO_LENGTH, call, nullptr, &function);
  napi_set_named_property(env, exports, name, function);
}

template <typename Result, typename... Parameters>
constexpr auto IndexesOf(Result (*)(Parameters...)) {
  return std::index_sequence_for<Parameters...>{};
}

template <typename Result, typename... Parameters, size_t... kIndexes>
napi_value Invoke(napi_env env, napi_callback_info info, Result (*call)(Parameters...), std::index_sequence<kIndexes...>) {
  Arguments args(env, info);
  std::tuple<std::decay_t<Parameters>...> values{args.As<std::decay_t<Parameters>>(kIndexes)...};
  if (!args.ok()) return nullptr;
  const Result result = std::apply(call, std::move(values));
  if constexpr (std::is_same_v<Result, std::string>) {
    napi_value text = nullptr;
    napi_create_string_utf8(env, result.data(), result.size(), &text);
    return text;
  } else {
    return Number(env, static_cast<int64_t>(result));
  }
}

// Exports a plain function: its parameters say how the arguments are read, and it answers a number or a string.
template <auto kCall>
void Export(napi_env env, napi_value exports, const char* name) {
  Export(env, exports, name, [](napi_env of, napi_callback_info info) { return Invoke(of, info, kCall, IndexesOf(kCall)); });
}

// Each part adds its functions to the exports of the add-on.
void RegisterSockets(napi_env env, napi_value exports);
void RegisterNamespaces(napi_env env, napi_value exports);
void RegisterTunnel(napi_env env, napi_value exports);
bool RegisterPoller(napi_env env, napi_value exports);

}  // namespace arctic

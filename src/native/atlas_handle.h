// Carries the process's line::Atlas through JavaScript, from one add-on to the other. Both are built from the same sources.
#pragma once

#include <memory>

#include "line/ledger.h"
#include "napi.h"

namespace arctic {

using AtlasHandle = std::shared_ptr<line::Atlas>;
constexpr napi_type_tag kAtlasTag = {0x8f1d6c0b7a3e4d52, 0xa94b27e5c1f0638d};

// The handle of an empty atlas.
inline napi_value NewAtlas(napi_env env, napi_callback_info) {
  auto handle = std::make_unique<AtlasHandle>(std::make_shared<line::Atlas>());
  const auto finalize = [](napi_env, void* data, void*) { delete static_cast<AtlasHandle*>(data); };
  napi_value result = nullptr;
  if (napi_create_object(env, &result) != napi_ok || napi_type_tag_object(env, result, &kAtlasTag) != napi_ok) return nullptr;
  if (napi_wrap(env, result, handle.get(), finalize, nullptr, nullptr) != napi_ok) return nullptr;
  handle.release();
  return result;
}

// The atlas of an optional argument: an empty one if that is absent, null if it is no handle.
inline AtlasHandle AtlasArgument(napi_env env, const Arguments& args, size_t index) {
  if (!args.Has(index)) return std::make_shared<line::Atlas>();
  bool tagged = false;
  void* data = nullptr;
  if (napi_check_object_type_tag(env, args.raw(index), &kAtlasTag, &tagged) != napi_ok || !tagged) return nullptr;
  return napi_unwrap(env, args.raw(index), &data) == napi_ok ? *static_cast<AtlasHandle*>(data) : nullptr;
}

}  // namespace arctic

// Arctic's native add-on: what Node cannot do by itself. Policy stays in TypeScript.
#include <malloc.h>

#include "napi.h"

namespace {

napi_value TrimMemory(napi_env, napi_callback_info) {
#ifdef __GLIBC__
  malloc_trim(0);
#endif
  return nullptr;
}

}  // namespace

NAPI_MODULE_INIT() {
  arctic::Export(env, exports, "trimMemory", TrimMemory);
  arctic::RegisterSockets(env, exports);
  arctic::RegisterNamespaces(env, exports);
  arctic::RegisterTunnel(env, exports);
  if (!arctic::RegisterPoller(env, exports)) {
    napi_throw_error(env, nullptr, "the native add-on cannot register its cleanup hook");
    return nullptr;
  }
  return exports;
}

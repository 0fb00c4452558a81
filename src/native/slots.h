// Objects with threads, which JavaScript knows by an integer and never by a pointer.
#pragma once

#include <map>
#include <memory>
#include <mutex>

#include "napi.h"

namespace arctic {

// The destructor of T ends its threads.
template <typename T>
class Slots {
 public:
  static int Add(napi_env env, std::shared_ptr<T> object) {
    const std::lock_guard lock(mutex_);
    objects_.emplace(++last_, std::move(object));
    napi_add_env_cleanup_hook(env, Remove, reinterpret_cast<void*>(last_));
    return static_cast<int>(last_);
  }

  // Null for an unknown slot.
  static std::shared_ptr<T> Find(int slot) {
    const std::lock_guard lock(mutex_);
    const auto found = objects_.find(slot);
    return found == objects_.end() ? nullptr : found->second;
  }

  // Ends the object in the slot of the first argument, and answers 0.
  static napi_value Close(napi_env env, napi_callback_info info) {
    Arguments args(env, info);
    void* slot = reinterpret_cast<void*>(args.As<intptr_t>(0));
    if (!args.ok()) return nullptr;
    napi_remove_env_cleanup_hook(env, Remove, slot);
    Remove(slot);
    return Number(env, 0);
  }

 private:
  // Also runs when the process or a worker ends: the threads must not outlive their environment.
  static void Remove(void* slot) {
    std::unique_lock lock(mutex_);
    const auto removed = objects_.extract(reinterpret_cast<intptr_t>(slot));
    // The threads are joined without the lock.
    lock.unlock();
  }

  static inline std::mutex mutex_;
  static inline std::map<intptr_t, std::shared_ptr<T>> objects_;
  static inline intptr_t last_ = 0;
};

}  // namespace arctic

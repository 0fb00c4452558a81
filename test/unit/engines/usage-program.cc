// Fills tables of usage as the engines' threads do, and prints what TypeScript would take, one line a case.
#include <stdio.h>

#include <atomic>
#include <thread>

#include "../../../src/native/base/byte_order.h"
#include "../../../src/native/base/usage.h"

using namespace arctic;

namespace {

void Note(Usage& usage, Account account, uint32_t client, Usage::Bytes bytes) {
  uint8_t address[4];
  Store32(address, client);
  const uint8_t server[4] = {192, 0, 2, 1};
  usage.Note(account, address, {server, IPPROTO_TCP, 443}, sizeof address, bytes);
}

void Print(Usage& usage, Usage::Taken taken = {}) {
  usage.Commit();
  usage.Take(&taken);
  puts(UsageJson(taken, [](uint32_t number) { return std::to_string(number); }).c_str());
}

}  // namespace

int main() {
  Usage usage;
  const uint8_t six[16] = {0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1};
  usage.Note({1, 2, true}, six, {six, IPPROTO_UDP, 53}, sizeof six, {5, 0});
  usage.Note({4, 2, false}, six, {six, IPPROTO_UDP, 53}, sizeof six, {});
  Note(usage, {1, 2, true}, 0x0a000001, {0, 7});
  Note(usage, {1, 3, false}, 0x0a000001, {1, 0});
  Note(usage, {1, 2, true}, 0x0a000001, {2, 0});
  Print(usage);
  Print(usage);

  // One client is there before the scan, and one begins in its middle.
  for (uint32_t i = 0; i < 1'000'000; ++i) {
    if (i % 1000 == 0) Note(usage, {1, 2, false}, 0x0a000001, {0, 100'000});
    if (i % 1000 == 0 && i >= 500'000) Note(usage, {1, 2, false}, 0x0a000002, {0, 100'000});
    Note(usage, {1, 2, false}, 0x0b000000 + i, {60, 0});
  }
  Print(usage);

  std::atomic<bool> done{false};
  std::thread writer([&] {
    for (uint32_t i = 0; i < 1'000'000; ++i) Note(usage, {1, 2, false}, 0x0a000000 + i % 10, {1, 2});
    done = true;
  });
  Usage::Taken taken;
  while (!done) usage.Take(&taken);
  writer.join();
  Print(usage, taken);
}

// The parts of `core` that have files of their own.
#pragma once

#include <cstdint>

namespace arctic::kcp::test {

// Each ends the program when a check fails.
void TestPaths(uint64_t seed);
void TestAssociation();
void TestBundles(uint64_t seed);

}  // namespace arctic::kcp::test

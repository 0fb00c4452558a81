# Protections for every build of the add-ons and of SQLite. test/unit/setup/hardening.test.ts reads them from the binaries.
{
  "target_defaults": {
    # Level 3 needs glibc 2.34, and the packages are built for 2.31.
    "cflags": ["-U_FORTIFY_SOURCE", "-D_FORTIFY_SOURCE=2", "-fstack-protector-strong", "-fstack-clash-protection"],
    "defines": ["_GLIBCXX_ASSERTIONS"],
    # With the assertions, GCC 12 warns of overflows in std::string that do not exist (GCC bug 105329), and warnings are errors.
    # The first option is for Clang, which lacks the others.
    "cflags_cc": [
      "-Wno-unknown-warning-option",
      "-Wno-restrict",
      "-Wno-array-bounds",
      "-Wno-stringop-overflow",
      "-Wno-stringop-overread"
    ],
    "ldflags": ["-Wl,-z,relro,-z,now,-z,noexecstack"],
    "conditions": [
      ["target_arch == 'x64'", { "cflags": ["-fcf-protection"] }],
      ["target_arch == 'arm64'", { "cflags": ["-mbranch-protection=standard"] }]
    ]
  }
}

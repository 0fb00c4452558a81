// Included first when better-sqlite3 is compiled.
//
// Since Node 24.19, node::ObjectWrap removes a cleanup hook in its destructor. In some versions that call aborts the process when
// the garbage collector runs outside a JavaScript context (nodejs/node#65446), so any discarded statement could end the agent.
// better-sqlite3 closes its connections with a hook of its own, so its objects are compiled without these hooks.
#include <node.h>

#define AddEnvironmentCleanupHook(...) static_cast<void>(0)
#define RemoveEnvironmentCleanupHook(...) static_cast<void>(0)
#include <node_object_wrap.h>
#undef AddEnvironmentCleanupHook
#undef RemoveEnvironmentCleanupHook

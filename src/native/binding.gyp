{
  "target_defaults": {
    "defines": ["NAPI_VERSION=8", "_GNU_SOURCE"],
    "cflags": ["-Wall", "-Wextra", "-Werror", "-O2", "-fvisibility=hidden"],
    "cflags_cc": ["-std=c++17"],
    # A Node that links OpenSSL and libuv dynamically has their headers in its prefix (conda-forge). The compiler
    # searches /usr/include (Debian) by itself.
    "conditions": [["'<(node_root_dir)' != '/usr'", { "include_dirs": ["<(node_root_dir)/include"] }]]
  },
  "targets": [
    {
      "target_name": "arctic_native",
      "sources": [
        "addon.cc",
        "sockets.cc",
        "poller.cc",
        "namespaces.cc",
        "tunnel/addon_tunnel.cc",
        "tunnel/aead.cc",
        "tunnel/aegis128l.cc",
        "tunnel/datagram.cc",
        "tunnel/delivery.cc",
        "tunnel/egress.cc",
        "tunnel/ingress.cc",
        "tunnel/loop.cc",
        "tunnel/packet.cc",
        "tunnel/policy.cc",
        "tunnel/table.cc"
      ]
    },
    {
      "target_name": "arctic_relay",
      "sources": [
        "relay/admission.cc",
        "relay/balancer.cc",
        "relay/binding.cc",
        "relay/capacity.cc",
        "relay/commands.cc",
        "relay/counters.cc",
        "relay/dialer.cc",
        "relay/directory.cc",
        "relay/entry.cc",
        "relay/events.cc",
        "relay/exit.cc",
        "relay/fairness.cc",
        "relay/flow_list.cc",
        "relay/flows.cc",
        "relay/frames.cc",
        "relay/handshake.cc",
        "relay/limiter.cc",
        "relay/lines.cc",
        "relay/link_keys.cc",
        "relay/links.cc",
        "relay/listeners.cc",
        "relay/loop.cc",
        "relay/mail.cc",
        "relay/memory.cc",
        "relay/own_host.cc",
        "relay/path_sample.cc",
        "relay/paths.cc",
        "relay/pool.cc",
        "relay/pool_ledger.cc",
        "relay/relay.cc",
        "relay/sockets.cc",
        "relay/stream_link.cc",
        "relay/syn_queue.cc",
        "relay/thread.cc",
        "relay/training.cc",
        "relay/watchdog.cc",
        "tunnel/aegis128l.cc",
        "kcp/association.cc",
        "kcp/datagram.cc",
        "kcp/endpoint.cc",
        "kcp/endpoint_sockets.cc",
        "kcp/gf256.cc",
        "kcp/groups.cc",
        "kcp/keys.cc",
        "kcp/rate_control.cc",
        "kcp/reed_solomon.cc",
        "kcp/sending.cc",
        "kcp/stream.cc"
      ]
    }
  ]
}

# Serves workerd-counter.js with SQLite storage. call_figures.py supplies the address and the directory.
using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  sockets = [(name = "http", http = (), service = "counter")],
  services = [
    (name = "data", disk = (writable = true)),
    (name = "counter", worker = (
      compatibilityDate = "2026-01-01",
      modules = [(name = "counter.js", esModule = embed "workerd-counter.js")],
      bindings = [(name = "COUNTERS", durableObjectNamespace = "Counter")],
      durableObjectNamespaces = [(className = "Counter", uniqueKey = "counter", enableSql = true)],
      durableObjectStorage = (localDisk = "data"),
    )),
  ],
);

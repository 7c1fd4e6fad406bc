// Settings of the whole process that a program with gRPC inside wants.
#ifndef PARLEY_COMMON_RPC_PROCESS_H_
#define PARLEY_COMMON_RPC_PROCESS_H_

#include <functional>
#include <string>

namespace parley {

// Call first in main, before there are threads. Tunes the allocator for the
// receive buffers of bulk transfers (twice as fast), lets threads finish their
// piece of work before those that they wake (an exchange takes a third less),
// turns Abseil's deadlock detection off, raises the limit of open files to what
// is allowed (gRPC 1.51 stops listening for good once it runs out), has gRPC
// look up names as the system does, ignores SIGPIPE, reports exhausted memory,
// and sends the complaints of gRPC and protobuf to our log.
void TuneProcess();

// Call it last in main, and return its result. It ends the process without the
// destructors of static objects, because gRPC's threads may still use those.
int EndProcess(int code);

// Like TuneProcess, for a coordinator. Has gRPC 1.51 keep to the size of
// receive buffers that a server sets: else each connection keeps as much as its
// longest messages had. Programs that this one starts inherit GRPC_EXPERIMENTS
// for it.
void BoundReceiveBuffers();

// Has `handler` called with OpenSSL's reason for each TLS handshake that fails
// inside gRPC. gRPC reports these only in its log and without the peer, so this
// needs TuneProcess. Null removes the handler and waits for calls under way.
void SetFailedHandshakeHandler(
    std::function<void(const std::string& reason)> handler);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_PROCESS_H_

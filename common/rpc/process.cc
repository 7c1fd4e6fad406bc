#include "common/rpc/process.h"

#include <grpcpp/version_info.h>
#include <malloc.h>
#include <openssl/crypto.h>
#include <sched.h>
#include <sys/resource.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>

#include "absl/synchronization/mutex.h"
#include "common/base/out_of_memory.h"
#include "common/rpc/library_log.h"

namespace parley {

void TuneProcess() {
  ExitIfMemoryRunsOut();

  // Memory of receive buffers, of chunks, stays in the process instead of being
  // mapped, faulted in and unmapped again for each of them. What is much larger
  // is mapped: each thread would keep what it has freed. The padding is less
  // than that, or it would be put there.
  mallopt(M_MMAP_THRESHOLD, 8 << 20);
  mallopt(M_TRIM_THRESHOLD, -1);  // never
  mallopt(M_TOP_PAD, 4 << 20);
  // Each further arena reserves 64 MiB of what `ulimit -v` allows.
  if (rlimit space;
      getrlimit(RLIMIT_AS, &space) == 0 && space.rlim_cur != RLIM_INFINITY) {
    mallopt(M_ARENA_MAX, 2);
  }

  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);

  // A thread that wakes does not push aside one that runs: gRPC's wake each
  // other for every piece that comes. Another policy, as of chrt, is kept.
  if (sched_getscheduler(0) == SCHED_OTHER) {
    const sched_param priority = {};
    sched_setscheduler(0, SCHED_BATCH, &priority);
  }

  rlimit files;
  if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
  std::signal(SIGPIPE, SIG_IGN);

  // gRPC's own way to look up names asks DNS alone. The system's knows those of
  // mDNS (robot-1.local) and whatever else /etc/nsswitch.conf lists.
  setenv("GRPC_DNS_RESOLVER", "native", /*overwrite=*/0);

  // gRPC's threads can outlive main, and may still free a TLS connection then.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);

  CaptureLibraryLogs();
}

int EndProcess(int code) {
#ifndef PARLEY_SANITIZED  // The check for leaks runs at a normal exit.
  std::fflush(nullptr);
  std::quick_exit(code);
#endif
  return code;
}

void BoundReceiveBuffers() {
  // Other releases complain of an experiment that they do not know.
  if (GRPC_CPP_VERSION_MAJOR == 1 && GRPC_CPP_VERSION_MINOR == 51) {
    setenv("GRPC_EXPERIMENTS", "-tcp_read_chunks", /*overwrite=*/0);
  }
}

}  // namespace parley

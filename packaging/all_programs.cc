// parley, parley-server and parley-client in one file: which of them it is, its
// name says.
#include <sys/prctl.h>

#include "absl/strings/string_view.h"
#include "client/program/builtin_client.h"
#include "common/rpc/process.h"
#include "server/program/server_program.h"
#include "tools/cli/command.h"

int main(int argc, char** argv) {
  const absl::string_view path = argc > 0 ? argv[0] : "";
  const absl::string_view name = path.substr(path.rfind('/') + 1);
  // After other_name.cc has run this file, ps and pkill would see "parley".
  if (!name.empty()) prctl(PR_SET_NAME, name.data());
  if (name == "parley-server") return parley::ServerMain(argc, argv, {});
  if (name == "parley-client") return parley::BuiltinClientMain(argc, argv);
  parley::TuneProcess();
  return parley::Main(argc, argv);
}

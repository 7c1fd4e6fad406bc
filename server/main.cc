// parley-server: the coordinator of one run.
#include "common/rpc/process.h"
#include "server/program/server_program.h"

int main(int argc, char** argv) {
  return parley::EndProcess(parley::ServerMain(argc, argv, {}));
}

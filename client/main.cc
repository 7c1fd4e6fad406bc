// parley-client: trains where the data is.
#include "client/program/builtin_client.h"
#include "common/rpc/process.h"

int main(int argc, char** argv) {
  return parley::EndProcess(parley::BuiltinClientMain(argc, argv));
}

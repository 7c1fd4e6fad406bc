// `parley run` as a program of its own, which is not installed. With it,
// ./quickstart trains before it has compiled the other commands.
#include "common/rpc/process.h"
#include "tools/cli/command.h"

int main(int argc, char** argv) {
  parley::TuneProcess();
  return parley::RunCommand(argc, argv);
}

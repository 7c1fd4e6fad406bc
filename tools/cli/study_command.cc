#include "tools/cli/study_command.h"

#include "tools/cli/command.h"

namespace parley {
namespace {

constexpr Command kStudyCommands[] = {
    {"implicit-bias", "Measure which solution Local-GD converges to.",
     ImplicitBiasCommand},
    {"decentralization", "Measure how gossip training changes the solution.",
     DecentralizationCommand},
};

}  // namespace

int StudyCommand(int argc, const char* const* argv) {
  return Dispatch(
      "parley study", kStudyCommands,
      "Tests a paper's claims with a sweep of runs, and writes one report.\n",
      "Example:\n"
      "  $ parley study implicit-bias "
      "examples/implicit_bias.textproto\n",
      argc, argv);
}

}  // namespace parley

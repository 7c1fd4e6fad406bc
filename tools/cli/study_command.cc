#include "tools/cli/study_command.h"

#include "tools/cli/command.h"

namespace parley {
namespace {

constexpr Command kStudyCommands[] = {
    {"implicit-bias", "Measure which solution Local-GD converges to.",
     ImplicitBiasCommand},
    {"decentralization", "Measure how gossip training changes the solution.",
     DecentralizationCommand},
    {"cross-site", "Compare each site's own model with the federated one.",
     CrossSiteCommand},
};

}  // namespace

int StudyCommand(int argc, const char* const* argv) {
  return Dispatch(
      "parley study", kStudyCommands,
      "Answers a question with a sweep of runs: whether a paper's claims\n"
      "hold, or whether sites gain from training together.\n",
      "Example:\n"
      "  $ parley study implicit-bias "
      "examples/implicit_bias.textproto\n",
      argc, argv);
}

}  // namespace parley

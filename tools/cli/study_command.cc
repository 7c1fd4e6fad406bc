#include "modules/governance/cli/commands.h"
#include "modules/papers/cli/commands.h"
#include "tools/cli/command.h"

namespace parley {
namespace {

constexpr Command kStudyCommands[] = {
    {"plan", "Draft the plan that sites approve once for many runs.",
     PlanCommand},
    {"compare", "Tune and compare methods, and write the best run file.",
     CompareCommand},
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
      "Answers a question with a sweep of runs: which method suits your data,\n"
      "whether a paper's claims hold, or whether sites gain from training\n"
      "together. It also drafts the plan of a study across sites.\n",
      "Examples:\n"
      "  $ parley study compare examples/compare_quick.textproto\n"
      "  $ parley study implicit-bias "
      "examples/implicit_bias.textproto\n",
      argc, argv);
}

}  // namespace parley

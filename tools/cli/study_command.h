// The subcommands of `parley study`, one file each: study_NAME.cc.
#ifndef PARLEY_TOOLS_CLI_STUDY_COMMAND_H_
#define PARLEY_TOOLS_CLI_STUDY_COMMAND_H_

namespace parley {

int PlanCommand(int argc, const char* const* argv);
int CompareCommand(int argc, const char* const* argv);
int ImplicitBiasCommand(int argc, const char* const* argv);
int DecentralizationCommand(int argc, const char* const* argv);
int CrossSiteCommand(int argc, const char* const* argv);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_STUDY_COMMAND_H_

// The subcommands of `parley` that the module governance adds.
#ifndef PARLEY_MODULES_GOVERNANCE_CLI_COMMANDS_H_
#define PARLEY_MODULES_GOVERNANCE_CLI_COMMANDS_H_

namespace parley {

int ApproveCommand(int argc, const char* const* argv);
int PlanCommand(int argc, const char* const* argv);
int RecordCommand(int argc, const char* const* argv);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLI_COMMANDS_H_

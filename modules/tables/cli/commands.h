// The subcommands of `parley` that the module tables adds.
#ifndef PARLEY_MODULES_TABLES_CLI_COMMANDS_H_
#define PARLEY_MODULES_TABLES_CLI_COMMANDS_H_

namespace parley {

int DataCommand(int argc, const char* const* argv);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLI_COMMANDS_H_

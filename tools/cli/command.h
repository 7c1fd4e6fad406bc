// The subcommands of `parley`. Those of a module are in its cli/commands.h.
#ifndef PARLEY_TOOLS_CLI_COMMAND_H_
#define PARLEY_TOOLS_CLI_COMMAND_H_

#include "absl/types/span.h"
#include "tools/shared/command.h"

namespace parley {

// One file each: NAME_command.cc. A new one also is a line in the table of
// command.cc; its man page, its completion and its section of docs/commands.md
// follow from its help page.
int DemoCommand(int argc, const char* const* argv);
int RunCommand(int argc, const char* const* argv);
int RunWithTablesCommand(int argc, const char* const* argv);
int SimulateCommand(int argc, const char* const* argv);
int ExplainCommand(int argc, const char* const* argv);
int ServeCommand(int argc, const char* const* argv);
int InviteCommand(int argc, const char* const* argv);
int JoinCommand(int argc, const char* const* argv);
int PinCommand(int argc, const char* const* argv);
int MembersCommand(int argc, const char* const* argv);
int BackupCommand(int argc, const char* const* argv);
int RestoreCommand(int argc, const char* const* argv);
int SubmitCommand(int argc, const char* const* argv);
int LsCommand(int argc, const char* const* argv);
int WatchCommand(int argc, const char* const* argv);
int LogsCommand(int argc, const char* const* argv);
int SitesCommand(int argc, const char* const* argv);
int StopCommand(int argc, const char* const* argv);
int RmCommand(int argc, const char* const* argv);
int PredictCommand(int argc, const char* const* argv);
int EvaluateCommand(int argc, const char* const* argv);
int ReportCommand(int argc, const char* const* argv);
int StudyCommand(int argc, const char* const* argv);
int ReplayCommand(int argc, const char* const* argv);
int TopologyCommand(int argc, const char* const* argv);
int ModelCommand(int argc, const char* const* argv);
int PrivacyCommand(int argc, const char* const* argv);
int CertsCommand(int argc, const char* const* argv);
int VersionCommand(int argc, const char* const* argv);

// All of them, in the order of the help page.
absl::Span<const Command> Commands();

// `parley`, whole: argv[0] is the program's name.
int Main(int argc, const char* const* argv);

// Finds argv[1] in the table and runs it with the rest; "help", --help, no
// command, or an unknown one give the page that `about` and `notes` frame.
int Dispatch(const char* program, absl::Span<const Command> commands,
             const char* about, const char* notes, int argc,
             const char* const* argv);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_COMMAND_H_

// The table of modules. Each has its folder in modules/, the fields of run
// files and sites' files that need it, and the layers whose hooks it fills in.
// It may use the modules before it. CMake and the style tests read the names
// from here.
#ifndef PARLEY_TOOLS_MODULES_TABLE_H_
#define PARLEY_TOOLS_MODULES_TABLE_H_

namespace parley {

struct DataHooks;
struct RunHooks;
struct SetupHooks;
struct ReportHooks;
struct ServerHooks;
struct TrainerHooks;
struct SessionHooks;
struct ProgramHooks;

struct OnnxModule {
  static constexpr char kName[] = "onnx";
  static constexpr char kFields[] = "Model.exported";
  static void AddTo(SetupHooks&);
  static void AddTo(ProgramHooks&);
};

struct TablesModule {
  static constexpr char kName[] = "tables";
  static constexpr char kFields[] =
      "Source.csv Data.prepare Data.dataset Data.outcome Data.where "
      "Data.derive Data.formula Site.dataset Site.unit_column Site.copies "
      "Site.max_query_minutes Site.max_query_megabytes Site.max_query_rows";
  static void AddTo(DataHooks&);
  static void AddTo(RunHooks&);
  static void AddTo(SetupHooks&);
  static void AddTo(ReportHooks&);
  static void AddTo(ServerHooks&);
  static void AddTo(SessionHooks&);
  static void AddTo(ProgramHooks&);
};

struct StatisticsModule {
  static constexpr char kName[] = "statistics";
  static constexpr char kFields[] =
      "RunConfig.describe LocalAlgorithm.newton Model.cox "
      "Site.min_rows_per_term";
  static void AddTo(RunHooks&);
  static void AddTo(SetupHooks&);
  static void AddTo(ReportHooks&);
  static void AddTo(ServerHooks&);
  static void AddTo(SessionHooks&);
};

struct TreesModule {
  static constexpr char kName[] = "trees";
  static constexpr char kFields[] = "Model.trees";
  static void AddTo(RunHooks&);
  static void AddTo(SetupHooks&);
  static void AddTo(ReportHooks&);
  static void AddTo(ServerHooks&);
  static void AddTo(SessionHooks&);
};

struct GovernanceModule {
  static constexpr char kName[] = "governance";
  static constexpr char kFields[] =
      "RunConfig.study RunConfig.purpose Site.approval "
      "Site.approve_exact_analyses Site.disclosure Site.hours Site.time_zone "
      "Site.max_leverage Site.min_rows Site.notify Site.similar_rows "
      "Site.submitters";
  static void AddTo(RunHooks&);
  static void AddTo(SetupHooks&);
  static void AddTo(SessionHooks&);
  static void AddTo(ProgramHooks&);
};

struct PapersModule {
  static constexpr char kName[] = "papers";
  static constexpr char kFields[] =
      "Diagnostics.average_direction Diagnostics.direction_gap "
      "LocalAlgorithm.exact_prox StepSize.loss_normalised";
  static void AddTo(ReportHooks&);
  static void AddTo(ServerHooks&);
  static void AddTo(TrainerHooks&);
};

template <typename Visit>
void ForEachModule(Visit visit) {
  visit(OnnxModule());
  visit(TablesModule());
  visit(StatisticsModule());
  visit(TreesModule());
  visit(GovernanceModule());
  visit(PapersModule());
}

}  // namespace parley

#endif  // PARLEY_TOOLS_MODULES_TABLE_H_

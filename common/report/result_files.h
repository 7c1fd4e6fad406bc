// Files that modules add to a run's folder, and that its report shows.
#ifndef PARLEY_COMMON_REPORT_RESULT_FILES_H_
#define PARLEY_COMMON_REPORT_RESULT_FILES_H_

namespace parley {

inline constexpr char kDescriptionFile[] = "description.json";
inline constexpr char kProvenanceFile[] = "provenance.json";

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_RESULT_FILES_H_

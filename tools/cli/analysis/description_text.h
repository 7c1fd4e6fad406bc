// The commands print a description as a site's client saves it.
#ifndef PARLEY_TOOLS_CLI_ANALYSIS_DESCRIPTION_TEXT_H_
#define PARLEY_TOOLS_CLI_ANALYSIS_DESCRIPTION_TEXT_H_

#include "common/report/description_text.h"

#endif  // PARLEY_TOOLS_CLI_ANALYSIS_DESCRIPTION_TEXT_H_

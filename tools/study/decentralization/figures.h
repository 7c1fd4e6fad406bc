// The figures of the decentralization study, with one panel per setting.
#ifndef PARLEY_TOOLS_STUDY_DECENTRALIZATION_FIGURES_H_
#define PARLEY_TOOLS_STUDY_DECENTRALIZATION_FIGURES_H_

#include <vector>

#include "tools/study/decentralization/results.h"
#include "tools/study/report/figure.h"

namespace parley::decentralization {

std::vector<Figure> FiguresOf(const Results& results);

}  // namespace parley::decentralization

#endif  // PARLEY_TOOLS_STUDY_DECENTRALIZATION_FIGURES_H_

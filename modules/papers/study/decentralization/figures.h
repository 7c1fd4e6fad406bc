// The figures of the decentralization study, with one panel per setting.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_FIGURES_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_FIGURES_H_

#include <vector>

#include "modules/papers/study/decentralization/results.h"
#include "modules/papers/study/report/figure.h"

namespace parley::decentralization {

std::vector<Figure> FiguresOf(const Results& results);

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_FIGURES_H_

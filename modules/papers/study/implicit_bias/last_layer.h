// Generates the data for the last-layer study: a network's hidden activations
// on digits that it was not trained on.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_LAST_LAYER_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_LAST_LAYER_H_

#include <string>

#include "absl/status/status.h"

namespace parley::implicit_bias {

inline constexpr char kLastLayerWords[] =
    "The features are the 256 hidden ReLU units of a network trained for two "
    "epochs on the digits 0 to 4 of MNIST (LeCun and Cortes), scaled to a root "
    "mean square norm of 1. The last layer classifies 5 against 8. It is "
    "trained on the first 200 images of these digits and tested on all of "
    "their images in the test set. All seeds share the network and the rows.";

struct MnistFiles {
  std::string train_images, train_labels, test_images, test_labels;
};

// Writes train.npz and test.npz, for Source.arrays, to `folder` unless both
// exist. Returns the errors of the loaders and the file system.
absl::Status WriteLastLayerRows(const MnistFiles& files,
                                const std::string& folder);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_LAST_LAYER_H_

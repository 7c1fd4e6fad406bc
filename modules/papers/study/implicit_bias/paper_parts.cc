#include "modules/papers/study/implicit_bias/paper_parts.h"

#include <filesystem>
#include <map>
#include <system_error>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "absl/strings/substitute.h"
#include "common/base/status_macros.h"
#include "modules/papers/study/implicit_bias/last_layer.h"

namespace parley::implicit_bias {
namespace {

namespace fs = std::filesystem;

constexpr char kGaussianWords[] =
    "Two Gaussian classes, resampled for each seed and split among clients "
    "with Dirichlet(0.3) label skew.";

std::string GaussianStudy(const char* sweep) {
  return absl::Substitute(R"(
run {
  data {
    train { mixture { rows: 24 features: 40 separation: 2 } }
    partition { parts: 4 dirichlet { alpha: 0.3 } }
  }
  stop { rounds: 1000 }
}
implicit_bias { $0 repeats: 10 })",
                          sweep);
}

std::string RealStudy(bool dense, bool test, double step_size) {
  const auto source = [dense](const char* name, const char* path) {
    return absl::Substitute("$0 { libsvm { path: \"$1\" dense: $2 } }", name,
                            path, dense);
  };
  return absl::Substitute(R"(
run {
  data { $0 $1 partition { parts: 4 dirichlet { alpha: 0.3 } } }
  stop { rounds: 200 }
}
implicit_bias {
  algorithm { local_gd {} }
  local_steps: [1, 32]
  step_size { fixed: $2 }
  repeats: 5
})",
                          source("train", "$0"),
                          test ? source("test", "$1") : "", step_size);
}

std::vector<PaperPart> AllParts() {
  return {
      {"separable", kGaussianWords, GaussianStudy(R"(
  algorithm { local_gd {} }
  local_steps: [1, 16, 256]
  step_size { fixed: 0.1 }
  step_size { over_steps: 0.1 })")},
      {"modified", kGaussianWords, GaussianStudy(R"(
  algorithm { local_gd {} }
  algorithm { anchored_local_gd {} }
  algorithm { modified_local_gd { log_lambda: [-10, -100, -1000] } }
  algorithm { ppm { log_lambda: -1000 } }
  algorithm { one_shot {} }
  local_steps: [16, 256]
  step_size { fixed: 0.1 })")},
      // Equal parts, so that one proximal weight gives every client the same λ.
      // The curvature at zeros is below 20, which makes a step of 0.05 stable,
      // and ηLλ/n is 4.6 at the largest L.
      {"steps",
       "Two Gaussian classes, resampled for each seed. Each client has six "
       "rows, mostly of a single class.",
       R"(
run {
  data {
    train { mixture { rows: 24 features: 40 separation: 2 } }
    partition { parts: 4 shards { per_part: 1 } }
  }
  stop { rounds: 1000 }
}
implicit_bias {
  algorithm { modified_steps { log_lambda: -2 rows_per_client: 6 } }
  algorithm { modified_local_gd { log_lambda: -2 } }
  local_steps: [1, 16, 256, 1024, 4096]
  step_size { fixed: 0.05 }
  repeats: 10
})"},
      {"batches", kGaussianWords, GaussianStudy(R"(
  algorithm { local_gd {} }
  algorithm { local_sgd { batch_size: 1 } }
  algorithm { local_sgd { batch_size: 4 } }
  algorithm { fed_prox { mu: 1 } }
  local_steps: [4, 64]
  step_size { fixed: 0.1 })")},
      {"heterogeneity",
       "Two well-separated Gaussian classes, resampled for each seed. "
       "Partitions range from random (iid) to almost a single label per client "
       "(shards1).",
       R"(
run {
  data { train { mixture { rows: 48 features: 56 separation: 4 noise: 0.3 } } }
  stop { rounds: 300 }
}
implicit_bias {
  algorithm { local_gd {} }
  local_steps: [1, 16, 256]
  step_size { fixed: 0.1 }
  partition { partition { parts: 4 iid {} } }
  partition { partition { parts: 4 shards { per_part: 3 } } }
  partition { partition { parts: 4 shards { per_part: 2 } } }
  partition { partition { parts: 4 shards { per_part: 1 } } }
  repeats: 10
})"},
      {"regression",
       "Gaussian features with noisy linear targets, resampled for each seed. "
       "Many models fit this data exactly. Training starts from zeros, so the "
       "reference is the exact fit of minimum norm.",
       R"(
run {
  model { linear_regression {} }
  data { train { regression { rows: 24 features: 96 } } }
  stop { rounds: 1000 }
}
implicit_bias {
  algorithm { local_gd {} }
  local_steps: [1, 4, 64]
  step_size { fixed: 0.04 }
  partition { partition { parts: 4 iid {} } }
  partition { partition { parts: 4 feature_shift { strength: 1 } } }
  repeats: 10
})"},
      {"true-models",
       "Gaussian features with noisy linear targets, resampled for each seed. "
       "As in the paper, each client's targets come from a different true "
       "model. The sizes and distributions are our choice.",
       R"(
run {
  model { linear_regression {} }
  data {
    train { regression { rows: 24 features: 96 true_models: 4 } }
    partition { parts: 4 consecutive {} }
  }
  stop { rounds: 1000 }
}
implicit_bias {
  algorithm { local_gd {} }
  local_steps: [1, 4, 64]
  step_size { fixed: 0.04 }
  repeats: 10
})"},
      {"not-separable",
       "Two overlapping Gaussian classes, resampled for each seed and split "
       "among clients with Dirichlet(1) label skew.",
       R"(
run {
  data {
    train { mixture { rows: 120 features: 5 separation: 0.7 } }
    partition { parts: 4 dirichlet { alpha: 1 min_rows: 10 } }
  }
  stop { rounds: 1000 }
}
implicit_bias {
  algorithm { local_gd {} }
  local_steps: [1, 2, 8, 32, 200]
  step_size { fixed: 0.1 }
  repeats: 10
})"},
      {"last-layer",
       kLastLayerWords,
       R"(
run {
  data {
    train { arrays { path: "train.npz" } }
    test { arrays { path: "test.npz" } }
  }
  stop { rounds: 300 }
}
implicit_bias {
  algorithm { local_gd {} }
  local_steps: [1, 4, 16, 64, 256]
  step_size { fixed: 2 }
  partition { partition { parts: 4 iid {} } }
  partition { partition { parts: 4 dirichlet { alpha: 0.3 } } }
  repeats: 10
})",
       {"train-images-idx3-ubyte", "train-labels-idx1-ubyte",
        "t10k-images-idx3-ubyte", "t10k-labels-idx1-ubyte"}},
      // Its test rows were standardised together with these, and are no test.
      {"leukemia",
       "Golub et al., Science 286, 1999",
       RealStudy(true, false, 0.0003),
       {"leukemia.std.train.svm"}},
      {"colon",
       "Alon et al., PNAS 96, 1999",
       RealStudy(true, false, 0.001),
       {"colon.std.svm"}},
      {"rcv1",
       "a sample of Lewis et al., JMLR 5, 2004",
       RealStudy(false, true, 32),
       {"rcv1_small.train.svm", "rcv1_small.test.svm"}},
      {"mushrooms",
       "UCI Mushroom",
       RealStudy(false, false, 0.5),
       {"mushrooms.svm"}},
  };
}

// Maps each file's name, without ".gz", to its path.
absl::StatusOr<std::multimap<std::string, std::string>> FilesBelow(
    const std::string& folder) {
  std::multimap<std::string, std::string> paths;
  if (folder.empty()) return paths;
  std::error_code error;
  for (fs::recursive_directory_iterator
           it(fs::absolute(folder, error),
              fs::directory_options::skip_permission_denied, error),
       end;
       !error && it != end; it.increment(error)) {
    const std::string name = it->path().filename();
    paths.emplace(absl::StripSuffix(name, ".gz"), it->path());
  }
  if (error)
    return absl::ErrnoToStatus(error.value(),
                               "cannot read the --data folder " + folder);
  return paths;
}

}  // namespace

absl::StatusOr<std::vector<PaperPart>> LoadPaperParts(
    const std::string& data, const std::string& folder,
    absl::Span<const std::string> overrides) {
  PARLEY_ASSIGN_OR_RETURN(const auto paths, FilesBelow(data));
  std::vector<PaperPart> parts = AllParts();
  bool data_is_used = false;
  for (PaperPart& part : parts) {
    std::map<std::string, std::string> places;
    for (std::string& file : part.files) {
      const auto [first, end] = paths.equal_range(file);
      if (first == end) {
        part.missing = file;
        break;
      }
      // Fashion-MNIST's files have the same names as MNIST's.
      for (auto it = first; it != end; ++it) {
        if (fs::path(it->second).parent_path() !=
            fs::path(first->second).parent_path()) {
          return absl::InvalidArgumentError(
              absl::StrCat("the --data folder contains two files named ", file,
                           ": ", first->second, " and ", it->second));
        }
      }
      file = first->second;
      places.emplace(absl::StrCat("$", places.size()), absl::CEscape(file));
    }
    if (!part.missing.empty()) continue;
    data_is_used |= !part.files.empty();
    PARLEY_ASSIGN_OR_RETURN(
        part.plan,
        LoadPlan(absl::StrReplaceAll(part.text, places),
                 absl::StrCat(folder, "/", part.name, "/", part.name),
                 overrides));
  }
  if (!data.empty() && !data_is_used) {
    return absl::NotFoundError(absl::StrCat(
        "--data ", data,
        " contains none of the data sets that --paper uses, such as ",
        parts.back().missing));
  }
  return parts;
}

absl::Status PreparePaperPart(const PaperPart& part,
                              const std::string& folder) {
  if (part.name != "last-layer") return absl::OkStatus();
  return WriteLastLayerRows(
      {part.files[0], part.files[1], part.files[2], part.files[3]}, folder);
}

}  // namespace parley::implicit_bias

#include "common/data/arrays.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "common/data/source.h"
#include "common/files/parameter_file.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/files/files_testing.h"

namespace parley::arrays_test {
namespace {

using testing::ElementsAre;

constexpr auto kInvalid = absl::StatusCode::kInvalidArgument;

// Arrays with the numbers 0, 1, 2, ... through all of them.
std::string Save(const std::string& name, std::vector<TensorSpec> arrays) {
  const ParameterSpec spec =
      *ParameterSpec::Create(DType::kFloat32, std::move(arrays));
  ParameterVector values(DType::kFloat32, spec.elements());
  for (int64_t i = 0; i < spec.elements(); ++i) {
    values.As<float>()[i] = static_cast<float>(i);
  }
  const std::string path = NewPath(name);
  EXPECT_OK(SaveParameters(path, spec, values));
  return path;
}

// A .npy file of int64, as numpy.save writes it.
void SaveNpy(const std::string& path, const std::string& shape,
             const std::vector<int64_t>& numbers) {
  std::string dict =
      "{'descr': '<i8', 'fortran_order': False, 'shape': (" + shape + "), }";
  dict.resize(117, ' ');
  std::string bytes("\x93NUMPY\x01\x00\x76\x00", 10);
  bytes += dict + "\n";
  bytes.append(reinterpret_cast<const char*>(numbers.data()),
               numbers.size() * sizeof(int64_t));
  WriteBytes(path, bytes);
}

TEST(ArraysTest, StandSideBySideInTheirOrder) {
  // b: 0..5, a: 6..7, y: 8..9.
  const std::vector<TensorSpec> arrays = {
      {"b", {2, 3}}, {"a", {2}}, {"y", {2}}};
  for (const char* name : {"a.npz", "a.safetensors"}) {
    const std::string path = Save(name, arrays);
    ASSERT_OK_AND_ASSIGN(Examples<double> e,
                         LoadArrays<double>({.path = path}));
    EXPECT_THAT(e.dense, ElementsAre(6, 0, 1, 2, 7, 3, 4, 5));
    EXPECT_THAT(e.target, ElementsAre(8, 9));
    ASSERT_OK_AND_ASSIGN(
        e, LoadArrays<double>({.path = path, .target = "a", .inputs = {"b"}}));
    EXPECT_THAT(e.dense, ElementsAre(0, 1, 2, 3, 4, 5));
    EXPECT_THAT(e.target, ElementsAre(6, 7));
    const std::vector<int64_t> second = {1};
    ASSERT_OK_AND_ASSIGN(
        e,
        LoadArrays<double>({.path = path}, RowFilter(absl::MakeSpan(second))));
    EXPECT_THAT(e.dense, ElementsAre(7, 3, 4, 5));
    EXPECT_THAT(e.target, ElementsAre(9));
    ASSERT_OK_AND_ASSIGN(const SourceTargets targets,
                         LoadArraysTargets({.path = path}));
    EXPECT_EQ(targets.features, 4);
    EXPECT_THAT(targets.values, ElementsAre(8, 9));
  }
}

TEST(ArraysTest, OfSeveralTargetsAllButTheFirstFollowTheFeatures) {
  const std::string path = Save("s.npz", {{"x", {2, 1}}, {"y", {2, 3}}});
  ASSERT_OK_AND_ASSIGN(const Examples<float> e,
                       LoadArrays<float>({.path = path}));
  EXPECT_THAT(e.dense, ElementsAre(0, 3, 4, 1, 6, 7));
  EXPECT_THAT(e.target, ElementsAre(2, 5));
}

TEST(ArraysTest, AFolderHoldsAnArrayOrSomeRowsInEachFile) {
  const std::string folder = NewPath("arrays");
  std::filesystem::create_directory(folder);
  SaveNpy(folder + "/x.npy", "2, 2,", {1, 2, 3, 4});
  SaveNpy(folder + "/y.npy", "2,", {7, 8});
  WriteBytes(folder + "/notes.txt", "passed over");
  // The one array of the features may have any name.
  ASSERT_OK_AND_ASSIGN(
      Examples<float> e,
      LoadArrays<float>({.path = folder, .inputs = {"input"}}));
  EXPECT_THAT(e.dense, ElementsAre(1, 2, 3, 4));
  EXPECT_THAT(e.target, ElementsAre(7, 8));
  EXPECT_THAT(LoadArrays<float>({.path = folder, .inputs = {"a", "b"}}),
              StatusIs(kInvalid, "array a is missing; found x, y"));
  EXPECT_THAT(LoadArrays<float>({.path = folder, .target = "label"}),
              StatusIs(kInvalid, "array label is missing; found x, y"));
  SaveNpy(folder + "/z.npy", "3,", {7, 8, 9});
  EXPECT_THAT(LoadArrays<float>({.path = folder}),
              StatusIs(kInvalid, "z has 3 rows, but the other arrays have 2"));

  const std::string shards = NewPath("shards");
  std::filesystem::create_directory(shards);
  for (const char* name : {"2.safetensors", "1.safetensors"}) {
    std::filesystem::copy(Save("p.safetensors", {{"x", {1, 1}}, {"y", {1}}}),
                          shards + "/" + name);
  }
  ASSERT_OK_AND_ASSIGN(e, LoadArrays<float>({.path = shards}));
  EXPECT_THAT(e.target, ElementsAre(1, 1));
  std::filesystem::copy(folder + "/y.npy", shards + "/y.npy");
  EXPECT_THAT(LoadArrays<float>({.path = shards}),
              StatusIs(kInvalid, "mixes .npy files"));
}

TEST(ArraysTest, ImagesTellTheirShape) {
  const auto shape_of = [](std::vector<int64_t> x) {
    return *ImageShapeOf(DataSource{ArraysOptions{
        .path = Save("i.npz", {{"x", std::move(x)}, {"y", {2}}})}});
  };
  EXPECT_EQ(shape_of({2, 3, 4, 5}), (ImageShape{3, 4, 5}));
  EXPECT_EQ(shape_of({2, 4, 5}), (ImageShape{1, 4, 5}));
  EXPECT_EQ(shape_of({2, 4}), std::nullopt);
}

}  // namespace
}  // namespace parley::arrays_test

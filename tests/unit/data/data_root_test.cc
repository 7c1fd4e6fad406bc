#include "common/base/data_root.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <utility>
#include <variant>

#include "common/base/queue_models.h"
#include "common/data/source.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

constexpr absl::StatusCode kDenied = absl::StatusCode::kPermissionDenied;

class DataRootTest : public testing::Test {
 protected:
  DataRootTest() {
    fs::create_directories(files_.Path("root/sub"));
    EXPECT_OK(SetDataRoot(files_.Path("root")));
  }
  ~DataRootTest() override { EXPECT_OK(SetDataRoot("")); }

  void Link(const std::string& from, const std::string& to) {
    fs::create_symlink(to, files_.Path(from));
  }
  // What is read by way of the path, or why not.
  absl::StatusOr<std::string> Read(const std::string& path) {
    PARLEY_ASSIGN_OR_RETURN(const DataPath found, DataPath::Find(path));
    EXPECT_EQ(found.name(), path);
    return ReadPlace(found);
  }
  static std::string ReadPlace(const DataPath& found) {
    std::ifstream file(found.place(), std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
  }

  TempFiles files_;
};

TEST_F(DataRootTest, FindsWhatLiesWithin) {
  const std::string file = files_.Write("root/sub/a", "inside");
  Link("root/link", file);
  Link("to_root", files_.Path("root"));
  const std::string ways[] = {
      file, files_.Path("root/sub/../sub/a"), files_.Path("root/link"),
      files_.Path("to_root/sub/a"), fs::relative(file).string()};
  for (const std::string& way : ways) {
    ASSERT_OK_AND_ASSIGN(const std::string text, Read(way));
    EXPECT_EQ(text, "inside") << way;
  }
  EXPECT_OK(DataPath::Find(files_.Path("root")));
  EXPECT_THAT(Read(files_.Path("root/none")),
              StatusIs(absl::StatusCode::kNotFound, "root/none"));
}

TEST_F(DataRootTest, OnlyAStartModelMayLieInTheQueue) {
  for (const char* run : {"queue/a-1", "queue/a-1/inner", "other/a-1"}) {
    fs::create_directories(files_.Path(run));
    files_.Write(std::string(run) + "/run.textproto", "");
  }
  fs::create_directory(files_.Path("queue/no_run"));
  Link("queue/a-1/checkpoint-2", files_.Write("secret", ""));
  files_.Write("queue/a-1/checkpoint-1", "");
  const auto find = [this](const char* path) {
    return DataPath::Find(files_.Path(path)).status().code();
  };
  SetQueueFolder(files_.Path("queue"));
  {
    const ReadingStartModel reading;
    EXPECT_EQ(find("queue/a-1"), absl::StatusCode::kOk);
    EXPECT_EQ(find("queue/a-1/checkpoint-1"), absl::StatusCode::kOk);
    EXPECT_EQ(find("queue/a-1/best.safetensors"), absl::StatusCode::kNotFound);
    for (const char* path :
         {"queue", "queue/a-1/journal", "queue/a-1/checkpoint-2",
          "queue/a-1/inner/run.textproto", "queue/no_run/model.safetensors",
          "other/a-1/run.textproto", "queue/a-1/../../secret"}) {
      EXPECT_EQ(find(path), kDenied) << path;
    }
  }
  EXPECT_EQ(find("queue/a-1/checkpoint-1"), kDenied);
  SetQueueFolder("");
  const ReadingStartModel reading;
  EXPECT_EQ(find("queue/a-1/checkpoint-1"), kDenied);
}

TEST_F(DataRootTest, RefusesWhatDoesNot) {
  const std::string file = files_.Write("a", "outside");
  Link("root/link", file);
  Link("root/up", files_.Path("."));
  fs::create_directory(files_.Path("root2"));
  files_.Write("root2/a", "beside");
  const std::string ways[] = {
      file,
      files_.Path("root/../a"),
      files_.Path("root/link"),
      files_.Path("root/up/a"),
      files_.Path("root2/a"),
      files_.Path("none"),  // nobody learns what there is
      "/dev/null",
      fs::relative(file).string()};
  for (const std::string& way : ways) {
    EXPECT_THAT(Read(way),
                StatusIs(kDenied, way + " is not in " + files_.Path("root")));
  }
}

TEST_F(DataRootTest, WhatWasFoundIsWhatIsOpened) {
  const std::string file = files_.Write("root/a", "inside");
  ASSERT_OK_AND_ASSIGN(const DataPath found, DataPath::Find(file));
  fs::remove(file);
  fs::create_symlink(files_.Write("a", "outside"), file);
  EXPECT_EQ(ReadPlace(found), "inside");
}

TEST_F(DataRootTest, OwnModelsAreNoData) {
  fs::create_directory(files_.Path("runs"));
  const std::string model = files_.Write("runs/model.onnx", "model");
  const std::string other = files_.Write("runs/log", "log");
  EXPECT_THAT(Read(model), StatusIs(kDenied, model));
  const OwnModels own(files_.Path("runs"));
  EXPECT_OK(Read(model));
  EXPECT_THAT(Read(other), StatusIs(kDenied, other));
}

// A format that reads files in a way of its own fails here.
using SourceKind = decltype(DataSource::kind);

void NameFiles(const std::string& path, SourceKind* kind) {
  std::visit(KindVisitor{[&](OneOf<LibsvmOptions, CsvOptions, TextOptions,
                                   ArraysOptions, ImageFolderOptions> auto& o) {
                           o.path = path;
                         },
                         [&](IdxOptions& o) { o.images = o.labels = path; },
                         [&](Cifar10Options& o) { o.paths = {path}; },
                         [](GeneratorOptions auto&) {}},
             *kind);
}

template <size_t I = 0, typename F>
void ForEachKind(F f) {
  if constexpr (I < std::variant_size_v<SourceKind>) {
    f(SourceKind(std::in_place_index<I>));
    ForEachKind<I + 1>(f);
  }
}

TEST_F(DataRootTest, HoldsForEveryFormat) {
  const std::string folder = files_.Path("elsewhere");
  fs::create_directory(folder);
  int formats = 0;
  for (const std::string& path : {files_.Write("x.npz", "x"), folder}) {
    ForEachKind([&](SourceKind kind) {
      NameFiles(path, &kind);
      const DataSource source{std::move(kind)};
      if (PathsOf(source).empty()) return;
      ++formats;
      EXPECT_EQ(PathsOf(source)[0], path);
      EXPECT_THAT(LoadTargets(source), StatusIs(kDenied, path));
      EXPECT_THAT(LoadRows<float>(source), StatusIs(kDenied, path));
    });
  }
  EXPECT_GE(formats, 12);
}

TEST_F(DataRootTest, HasToBeAFolder) {
  EXPECT_THAT(SetDataRoot(files_.Path("none")),
              StatusIs(absl::StatusCode::kNotFound, "--data-root"));
  EXPECT_OK(SetDataRoot(""));
  EXPECT_OK(Read(files_.Write("a", "anywhere")));
}

}  // namespace
}  // namespace parley

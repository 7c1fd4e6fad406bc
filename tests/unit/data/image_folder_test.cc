// Decoding and resizing are compared with Pillow in
// tests/integration/pictures_test.py.
#include "common/data/images/image_folder.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <zlib.h>

#include <filesystem>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/data_root.h"
#include "common/data/images/picture.h"
#include "common/data/source.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley::image_folder_test {
namespace {

namespace fs = std::filesystem;
using absl::StatusCode;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

std::string BigEndian(uint32_t number) { return IdxHeader({number}).substr(4); }

std::string PngChunk(const std::string& type_and_data) {
  const auto size = static_cast<uint32_t>(type_and_data.size());
  const auto* const bytes =
      reinterpret_cast<const Bytef*>(type_and_data.data());
  return BigEndian(size - 4) + type_and_data + BigEndian(crc32(0, bytes, size));
}

// A PNG file with one grey pixel, whatever size its header declares.
std::string GreyPng(uint8_t level, uint32_t width = 1, uint32_t height = 1) {
  const Bytef line[] = {0, level};
  Bytef packed[64];
  uLongf size = sizeof packed;
  EXPECT_EQ(compress(packed, &size, line, sizeof line), Z_OK);
  return "\x89PNG\r\n\x1A\n" +
         PngChunk("IHDR" + BigEndian(width) + BigEndian(height) +
                  std::string("\x08\0\0\0\0", 5)) +
         PngChunk("IDAT" + std::string(packed, packed + size)) +
         PngChunk("IEND");
}

class ImageFolderTest : public testing::Test {
 protected:
  ~ImageFolderTest() override { EXPECT_OK(SetDataRoot("")); }

  std::string Add(const std::string& name, const std::string& bytes) {
    fs::create_directories(fs::path(files_.Path(name)).parent_path());
    return files_.Write(name, bytes);
  }
  absl::StatusOr<Examples<float>> Load(RowFilter filter = RowFilter()) {
    return LoadImageFolder<float>(options_, filter);
  }

  TempFiles files_;
  // A picture becomes its grey level.
  ImageFolderOptions options_ = {files_.Path("set"),
                                 {.shape = {1, 1, 1}, .std = {1.0 / 255}}};
};

TEST_F(ImageFolderTest, OrdersRowsByClassAndPath) {
  Add("set/dog/b.PNG", GreyPng(5));
  Add("set/dog/a/deep/z.jpeg", GreyPng(4));
  Add("set/cat/9.png", GreyPng(3));
  Add("set/cat/10.Jpg", GreyPng(2));
  Add("set/Zebra/x.png", GreyPng(1));
  ASSERT_OK_AND_ASSIGN(const Examples<float> all, Load());
  EXPECT_THAT(all.dense, ElementsAre(1, 2, 3, 4, 5));
  EXPECT_THAT(all.target, ElementsAre(0, 1, 1, 2, 2));
  ASSERT_OK_AND_ASSIGN(const auto targets, LoadImageFolderTargets(options_));
  EXPECT_THAT(targets.labels, ElementsAre("Zebra", "cat", "dog"));
  EXPECT_THAT(targets.values, ElementsAre(0, 1, 1, 2, 2));
  EXPECT_THAT(targets.doubts, IsEmpty());
}

TEST_F(ImageFolderTest, DecodesOnlyTheRowsThatAreKept) {
  Add("set/a/1.png", "damaged");
  Add("set/b/2.png", GreyPng(2));
  ASSERT_OK_AND_ASSIGN(const Examples<float> some, Load(RowFilter({1})));
  EXPECT_THAT(some.dense, ElementsAre(2));
  EXPECT_THAT(some.target, ElementsAre(1));
  EXPECT_THAT(Load(RowFilter({2})),
              StatusIs(StatusCode::kInvalidArgument, "only 2 rows"));
  EXPECT_THAT(Load(), StatusIs(StatusCode::kInvalidArgument, "'a/1.png'"));
}

TEST_F(ImageFolderTest, SkipsHiddenFilesAndWarnsOfOthers) {
  Add("set/a/1.png", GreyPng(1));
  for (const char* name :
       {".DS_Store", "a/._1.png", "a/Thumbs.db", "a/desktop.ini",
        "__MACOSX/a/1.png", ".cache/1.png", "a/@eaDir/1.png/small.jpg"}) {
    Add(absl::StrCat("set/", name), "no picture");
  }
  ASSERT_OK_AND_ASSIGN(auto targets, LoadImageFolderTargets(options_));
  EXPECT_THAT(targets.labels, ElementsAre("a"));
  EXPECT_THAT(targets.doubts, IsEmpty());

  Add("set/loose.png", GreyPng(1));
  Add("set/b/photo.heic", "");
  options_.transform.mean = {127};
  ASSERT_OK_AND_ASSIGN(targets, LoadImageFolderTargets(options_));
  EXPECT_THAT(targets.labels, ElementsAre("a", "b"));
  EXPECT_THAT(targets.values, ElementsAre(0));
  EXPECT_THAT(targets.doubts,
              ElementsAre(HasSubstr("'loose.png'"), HasSubstr("'b/photo.heic'"),
                          HasSubstr("'b'"), HasSubstr("data.images.mean")));
}

TEST_F(ImageFolderTest, NumbersClassesLikeTheTrainingSet) {
  Add("set/c/1.png", GreyPng(1));
  ASSERT_OK_AND_ASSIGN(
      const Examples<float> rows,
      LoadRows<float>(ReadLike({options_}, {.labels = {"a", "b", "c"}})));
  EXPECT_THAT(rows.target, ElementsAre(2));
  EXPECT_THAT(LoadRows<float>(ReadLike({options_}, {.labels = {"a", "b"}})),
              StatusIs(StatusCode::kInvalidArgument, "'c'"));
}

TEST_F(ImageFolderTest, RefusesOtherLayouts) {
  const auto invalid = [](const char* text) {
    return StatusIs(StatusCode::kInvalidArgument, text);
  };
  EXPECT_THAT(Load(), StatusIs(StatusCode::kNotFound, options_.path));
  Add("set/a.gif", "");
  EXPECT_THAT(Load(), invalid("no JPEG or PNG pictures"));
  Add("set/a.png", GreyPng(1));
  EXPECT_THAT(Load(), invalid("one subfolder for each class"));
  Add("set/train/cat/a.png", GreyPng(1));
  EXPECT_OK(Load());
  Add("set/val/cat/a.png", GreyPng(1));
  EXPECT_THAT(Load(), invalid("specify one of them"));
  options_.path += "/train";
  Add("set/train/K\xE4tzchen/a.png", GreyPng(1));
  EXPECT_THAT(Load(), invalid("UTF-8"));
}

TEST_F(ImageFolderTest, FollowsLinksOnce) {
  Add("elsewhere/1.png", GreyPng(7));
  fs::create_directory(options_.path);
  fs::create_symlink("../elsewhere", files_.Path("set/a"));
  ASSERT_OK_AND_ASSIGN(const Examples<float> rows, Load());
  EXPECT_THAT(rows.dense, ElementsAre(7));
  fs::create_symlink("../set", files_.Path("elsewhere/back"));
  EXPECT_THAT(Load(), StatusIs(StatusCode::kInvalidArgument, "'a/back'"));
  fs::remove(files_.Path("elsewhere/back"));
  fs::create_symlink("../unmounted", files_.Path("set/b"));
  EXPECT_THAT(Load(), StatusIs(StatusCode::kNotFound, "'b'"));
}

TEST_F(ImageFolderTest, LinksDoNotLeaveTheDataRoot) {
  Add("set/a/1.png", GreyPng(1));
  Add("outside/2.png", GreyPng(2));
  fs::create_symlink("1.png", files_.Path("set/a/inside.png"));
  ASSERT_OK(SetDataRoot(options_.path));
  EXPECT_OK(Load());
  for (const auto& [link, target] :
       {std::pair("a/2.png", "outside/2.png"), std::pair("b", "outside"),
        std::pair("a/deep", "outside")}) {
    const std::string path = absl::StrCat(options_.path, "/", link);
    fs::create_symlink(files_.Path(target), path);
    const auto denied =
        StatusIs(StatusCode::kPermissionDenied, absl::StrCat("'", link, "'"));
    EXPECT_THAT(LoadImageFolderTargets(options_), denied);
    EXPECT_THAT(Load(), denied);
    fs::remove(path);
  }
}

TEST_F(ImageFolderTest, DoesNotWaitForAPipe) {
  const std::string path = Add("set/a/1.png", "");
  fs::remove(path);
  ASSERT_EQ(mkfifo(path.c_str(), 0600), 0);
  EXPECT_THAT(Load(), StatusIs(StatusCode::kFailedPrecondition, "'a/1.png'"));
}

TEST_F(ImageFolderTest, RefusesWhatIsTooLargeBeforeDecoding) {
  const auto too_large = [](const char* text) {
    return StatusIs(StatusCode::kResourceExhausted, text);
  };
  Add("set/a/0.png", GreyPng(1, 20000, 20000));
  EXPECT_THAT(Load(), too_large("'a/0.png': the picture has 20000 × 20000"));
  Add("set/a/0.png", GreyPng(1, 1, 2000000000));
  EXPECT_THAT(Load(), too_large("1 × 2000000000"));
  fs::resize_file(files_.Path("set/a/0.png"), (int64_t{1} << 30) + 1);
  EXPECT_THAT(Load(), too_large("1073741825 bytes"));
  for (int i = 0; i < 6; ++i) Add(absl::StrCat("set/a/", i, ".png"), "");
  options_.transform = {.shape = {3, 16384, 16384}};
  EXPECT_THAT(Load(), too_large("6 rows of 805306368 features"));
}

TEST(DecodePicture, RefusesEveryTruncatedOrAlteredPng) {
  const std::string png = GreyPng(9);
  ASSERT_OK_AND_ASSIGN(const Picture whole, DecodePicture(png, 3));
  EXPECT_THAT(whole.pixels, ElementsAre(9, 9, 9));
  for (size_t at = 0; at < png.size(); ++at) {
    EXPECT_FALSE(DecodePicture(png.substr(0, at), 3).ok()) << at;
    // Current versions of libpng ignore the checksum of the empty last chunk.
    if (at + 4 >= png.size()) continue;
    std::string altered = png;
    altered[at] ^= 1;
    EXPECT_FALSE(DecodePicture(altered, 3).ok()) << at;
  }
  EXPECT_THAT(DecodePicture(GreyPng(9, 1, 2), 3),
              StatusIs(StatusCode::kInvalidArgument, "damaged"));
}

}  // namespace
}  // namespace parley::image_folder_test

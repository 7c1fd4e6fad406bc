#include "common/files/npz.h"

#include <cstring>
#include <filesystem>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/zip.h"

namespace parley {
namespace {

constexpr absl::string_view kMagic("\x93NUMPY", 6);
constexpr absl::string_view kEnding = ".npy";
constexpr uint64_t kMaxHeader = 64 << 10;

struct NpyHeader {
  FileTensor tensor;
  bool fortran_order = false;
  uint64_t bytes = 0;  // of the header with all that precedes the numbers
};

// Takes the header's text, the Python literal of a dict with the keys "descr",
// "fortran_order" and "shape".
class DictParser {
 public:
  explicit DictParser(absl::string_view text) : rest_(text) {}

  // False where the text is no such dict.
  bool Parse(std::string* descr, bool* fortran_order,
             std::vector<int64_t>* shape) {
    bool has_descr = false, has_order = false, has_shape = false;
    if (!Take("{")) return false;
    while (!Take("}")) {
      std::string key;
      if (!String(&key) || !Take(":")) return false;
      bool ok = false;
      if (key == "descr" && !has_descr) {
        ok = has_descr = String(descr);
      } else if (key == "fortran_order" && !has_order) {
        ok = has_order = Bool(fortran_order);
      } else if (key == "shape" && !has_shape) {
        ok = has_shape = Tuple(shape);
      }
      if (!ok) return false;
      if (!Take(",") && !absl::StartsWith(rest_, "}")) return false;
    }
    return rest_.empty() && has_descr && has_order && has_shape;
  }

 private:
  void SkipBlanks() {
    while (!rest_.empty() && (rest_[0] == ' ' || rest_[0] == '\n')) {
      rest_.remove_prefix(1);
    }
  }
  bool Take(absl::string_view word) {
    SkipBlanks();
    if (!absl::ConsumePrefix(&rest_, word)) return false;
    SkipBlanks();
    return true;
  }
  bool String(std::string* out) {
    if (rest_.empty() || (rest_[0] != '\'' && rest_[0] != '"')) return false;
    const size_t end = rest_.find(rest_[0], 1);
    if (end == absl::string_view::npos) return false;
    *out = std::string(rest_.substr(1, end - 1));
    rest_.remove_prefix(end + 1);
    SkipBlanks();
    return true;
  }
  bool Bool(bool* out) {
    *out = Take("True");
    return *out || Take("False");
  }
  bool Tuple(std::vector<int64_t>* out) {
    if (!Take("(")) return false;
    while (!Take(")")) {
      const size_t digits =
          std::min(rest_.find_first_not_of("0123456789"), rest_.size());
      int64_t extent;
      if (!absl::SimpleAtoi(rest_.substr(0, digits), &extent)) return false;
      rest_.remove_prefix(digits);
      out->push_back(extent);
      if (!Take(",") && !absl::StartsWith(rest_, ")")) return false;
    }
    return true;
  }

  absl::string_view rest_;
};

// The bytes of an array's file, one after another.
using Bytes = absl::FunctionRef<absl::Status(char* out, uint64_t bytes)>;

// Reads and checks the header of an array whose file is called `file` and has
// `size` bytes.
absl::StatusOr<NpyHeader> ReadNpyHeader(const std::string& file, uint64_t size,
                                        Bytes read) {
  const auto wrong = [&](absl::string_view what) {
    return absl::InvalidArgumentError(
        absl::StrCat("entry \"", file, "\" ", what));
  };
  NpyHeader header;
  absl::string_view name = file;
  if (!absl::ConsumeSuffix(&name, kEnding))
    return wrong("is not an .npy array");
  header.tensor.name = std::string(name);

  char start[8];
  if (size < sizeof(start)) return wrong("is not an .npy array");
  PARLEY_RETURN_IF_ERROR(read(start, sizeof(start)));
  const int version = start[6];
  if (absl::string_view(start, kMagic.size()) != kMagic || version < 1 ||
      version > 3) {
    return wrong(
        "is not an .npy array of version 1 to 3; save it again with NumPy");
  }
  const uint64_t length_bytes = version == 1 ? 2 : 4;
  uint32_t length = 0;
  if (size < sizeof(start) + length_bytes) return wrong("is truncated");
  PARLEY_RETURN_IF_ERROR(read(reinterpret_cast<char*>(&length), length_bytes));
  header.bytes = sizeof(start) + length_bytes + length;
  if (length > kMaxHeader || header.bytes > size) {
    return wrong(
        "is damaged: it has an .npy header that is truncated or too long");
  }
  std::string text(length, '\0');
  PARLEY_RETURN_IF_ERROR(read(text.data(), length));

  std::string descr;
  FileTensor& tensor = header.tensor;
  if (!DictParser(text).Parse(&descr, &header.fortran_order, &tensor.shape)) {
    return wrong("has a malformed or unsupported .npy header");
  }
  tensor.type = FindNpyType(descr);
  if (tensor.type == nullptr) {
    return wrong(absl::StrCat(
        "has dtype ", descr,
        "; only little-endian floats, integers and bool are supported"));
  }
  tensor.dtype = tensor.type->dtype;
  const absl::StatusOr<int64_t> elements = ElementsOf(tensor.shape);
  if (!elements.ok()) {
    return wrong(elements.status().message());
  }
  tensor.elements = *elements;
  if (size - header.bytes != tensor.elements * tensor.type->size) {
    return wrong(
        "is damaged: it has a shape that does not match its size in bytes");
  }
  return header;
}

// Puts numbers in column-major order into row-major order.
template <typename T>
void FromFortranOrder(const std::vector<int64_t>& shape, const T* in, T* out,
                      int64_t elements) {
  std::vector<int64_t> index(shape.size(), 0);
  std::vector<int64_t> stride(shape.size(), 1);  // in `in`
  for (size_t d = 1; d < shape.size(); ++d) {
    stride[d] = stride[d - 1] * shape[d - 1];
  }
  int64_t from = 0;
  for (int64_t i = 0; i < elements; ++i) {
    out[i] = in[from];
    for (size_t d = shape.size(); d-- > 0;) {
      from += stride[d];
      if (++index[d] < shape[d]) break;
      from -= index[d] * stride[d];
      index[d] = 0;
    }
  }
}

// The numbers of an array, which stand behind its header.
absl::Status ReadArray(const NpyHeader& header, DType to, char* out,
                       Bytes read) {
  const FileTensor& t = header.tensor;
  if (!header.fortran_order) {
    return ReadConverted(*t.type, to, t.elements, out, read);
  }
  ParameterVector columns(to, t.elements);
  PARLEY_RETURN_IF_ERROR(
      ReadConverted(*t.type, to, t.elements, columns.data(), read));
  if (to == DType::kFloat32) {
    FromFortranOrder(t.shape, columns.As<float>().data(),
                     reinterpret_cast<float*>(out), t.elements);
  } else {
    FromFortranOrder(t.shape, columns.As<double>().data(),
                     reinterpret_cast<double*>(out), t.elements);
  }
  return absl::OkStatus();
}

absl::Status ReadArrayRows(const NpyHeader& header, DType to,
                           TensorFile::TakeRow take, Bytes read) {
  const FileTensor& t = header.tensor;
  if (!header.fortran_order || t.elements == 0) {
    return ReadRowsConverted(t, to, take, read);
  }
  ParameterVector all(to, t.elements);
  PARLEY_RETURN_IF_ERROR(ReadArray(header, to, all.data(), read));
  const int64_t rows = t.shape.empty() ? 1 : t.shape[0];
  for (int64_t i = 0; i < rows; ++i) {
    PARLEY_RETURN_IF_ERROR(take(all.data() + i * (all.bytes() / rows)));
  }
  return absl::OkStatus();
}

// The arrays of an .npz file, or the one of an .npy file.
class NumpyFile final : public TensorFile {
 public:
  using Stream = std::function<absl::Status(char* out, uint64_t bytes)>;

  // open(i) reads the file of array i from its beginning.
  explicit NumpyFile(std::function<Stream(size_t)> open)
      : open_(std::move(open)) {}

  // Reads the header of the next array, whose own file is called `name`, has
  // `size` bytes, and is `file` or lies in it.
  absl::Status AddArray(const FileReader& file, const std::string& name,
                        uint64_t size) {
    const Stream read = open_(headers_.size());
    absl::StatusOr<NpyHeader> header = ReadNpyHeader(name, size, read);
    if (absl::IsInvalidArgument(header.status())) {
      return file.Invalid(header.status().message());
    }
    if (!header.ok()) return header.status();
    tensors_.push_back(header->tensor);
    headers_.push_back(*std::move(header));
    return absl::OkStatus();
  }

  const std::vector<FileTensor>& tensors() const override { return tensors_; }

  absl::Status Read(size_t tensor, DType to, char* out) override {
    PARLEY_ASSIGN_OR_RETURN(const Stream read, OpenNumbers(tensor));
    return ReadArray(headers_[tensor], to, out, read);
  }

  absl::Status ReadRows(size_t tensor, DType to, TakeRow take) override {
    PARLEY_ASSIGN_OR_RETURN(const Stream read, OpenNumbers(tensor));
    return ReadArrayRows(headers_[tensor], to, take, read);
  }

 private:
  absl::StatusOr<Stream> OpenNumbers(size_t tensor) const {
    Stream read = open_(tensor);
    std::string skipped(headers_[tensor].bytes, '\0');
    PARLEY_RETURN_IF_ERROR(read(skipped.data(), skipped.size()));
    return read;
  }

  const std::function<Stream(size_t)> open_;
  std::vector<FileTensor> tensors_;
  std::vector<NpyHeader> headers_;
};

// Version 1.0, padded so that the numbers begin at a multiple of 64.
absl::StatusOr<std::string> NpyHeaderText(DType dtype,
                                          const TensorSpec& tensor) {
  std::string dict =
      absl::StrCat("{'descr': '", dtype == DType::kFloat32 ? "<f4" : "<f8",
                   "', 'fortran_order': False, 'shape': (");
  for (const int64_t extent : tensor.shape) absl::StrAppend(&dict, extent, ",");
  dict += "), }";
  std::string header = absl::StrCat(kMagic, absl::string_view("\x01\x00", 2));
  const size_t unpadded = header.size() + 2 + dict.size() + 1;
  dict.append((64 - unpadded % 64) % 64, ' ');
  dict += '\n';
  if (dict.size() > 0xFFFF) {
    return absl::InvalidArgumentError(absl::StrCat(
        "tensor \"", tensor.name, "\" has too many dimensions for .npz"));
  }
  const uint16_t length = static_cast<uint16_t>(dict.size());
  header.append(reinterpret_cast<const char*>(&length), sizeof(length));
  return header + dict;
}

}  // namespace

absl::StatusOr<std::unique_ptr<TensorFile>> OpenNpz(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const std::shared_ptr<ZipReader> zip,
                          ZipReader::Open(path));
  auto file = std::make_unique<NumpyFile>([zip](size_t member) {
    const auto stream = std::make_shared<ZipStream>(*zip, member);
    return [stream](char* out, uint64_t bytes) {
      return stream->Read(out, bytes);
    };
  });
  for (const ZipMember& member : zip->members()) {
    PARLEY_RETURN_IF_ERROR(
        file->AddArray(zip->file(), member.name, member.size));
  }
  return file;
}

absl::StatusOr<std::unique_ptr<TensorFile>> OpenNpy(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const std::shared_ptr<FileReader> reader,
                          FileReader::OpenData(path));
  auto file = std::make_unique<NumpyFile>([reader](size_t) {
    return [reader, at = uint64_t{0}](char* out, uint64_t bytes) mutable {
      return reader->Read(std::exchange(at, at + bytes), out, bytes);
    };
  });
  const std::string name = std::filesystem::path(path).filename().string();
  PARLEY_RETURN_IF_ERROR(file->AddArray(*reader, name, reader->size()));
  return file;
}

absl::Status WriteNpz(const std::string& path, const ParameterSpec& spec,
                      const ParameterVector& values) {
  PARLEY_CHECK(spec.dtype() == values.dtype() &&
               spec.elements() == values.elements());
  PARLEY_ASSIGN_OR_RETURN(auto file, FileReplacer::Create(path));
  ZipWriter zip(file.get());
  const size_t size = SizeOf(spec.dtype());
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const TensorSpec& tensor = spec.tensors()[i];
    PARLEY_ASSIGN_OR_RETURN(const std::string header,
                            NpyHeaderText(spec.dtype(), tensor));
    const absl::string_view numbers(values.data() + spec.offset(i) * size,
                                    tensor.elements() * size);
    PARLEY_RETURN_IF_ERROR(
        zip.Add(absl::StrCat(tensor.name, kEnding), {header, numbers}));
  }
  PARLEY_RETURN_IF_ERROR(zip.Finish());
  return file->Commit();
}

}  // namespace parley

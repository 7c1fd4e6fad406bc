#include "common/files/safetensors.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <functional>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"

namespace parley {
namespace {

constexpr uint64_t kLengthBytes = 8;
// Some hundred thousand tensors; parsing takes a multiple of it in memory.
constexpr uint64_t kMaxHeader = 16 << 20;
constexpr char kMetadata[] = "__metadata__";
constexpr char kWeight[] = "parley_weight";  // in it, as text

struct Placed {
  FileTensor tensor;
  uint64_t begin = 0;  // in bytes, from the end of the header
  uint64_t end = 0;
};

class SafetensorsFile final : public TensorFile {
 public:
  SafetensorsFile(std::unique_ptr<FileReader> file, uint64_t data,
                  std::vector<Placed> placed, double weight)
      : file_(std::move(file)), data_(data), weight_(weight) {
    for (Placed& p : placed) {
      begins_.push_back(p.begin);
      tensors_.push_back(std::move(p.tensor));
    }
  }

  const std::vector<FileTensor>& tensors() const override { return tensors_; }
  double weight() const override { return weight_; }

  absl::Status Read(size_t tensor, DType to, char* out) override {
    const FileTensor& t = tensors_[tensor];
    return ReadConverted(*t.type, to, t.elements, out, Numbers(tensor));
  }
  absl::Status ReadRows(size_t tensor, DType to, TakeRow take) override {
    return ReadRowsConverted(tensors_[tensor], to, take, Numbers(tensor));
  }

 private:
  std::function<absl::Status(char*, uint64_t)> Numbers(size_t tensor) const {
    return [this, at = data_ + begins_[tensor]](char* block,
                                                uint64_t bytes) mutable {
      const uint64_t from = std::exchange(at, at + bytes);
      return file_->Read(from, block, bytes);
    };
  }

  const std::unique_ptr<FileReader> file_;
  const uint64_t data_;  // where the tensors' bytes begin
  const double weight_;
  std::vector<FileTensor> tensors_;
  std::vector<uint64_t> begins_;
};

absl::StatusOr<double> ReadWeight(const Json& metadata) {
  const Json* const text = metadata.Find(kWeight);
  if (text == nullptr) return 1;
  double weight = 0;
  if (text->AsString() == nullptr ||
      !absl::SimpleAtod(*text->AsString(), &weight) || !std::isfinite(weight) ||
      weight <= 0) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the metadata entry ", kWeight, " must be a positive number"));
  }
  return weight;
}

// One member of the header. `bytes` is the length of all tensors.
absl::StatusOr<Placed> ReadEntry(const std::string& name, const Json& entry,
                                 uint64_t bytes) {
  Placed placed;
  placed.tensor.name = name;
  const Json* dtype = entry.Find("dtype");
  const Json* shape = entry.Find("shape");
  const Json* offsets = entry.Find("data_offsets");
  if (dtype == nullptr || dtype->AsString() == nullptr || shape == nullptr ||
      !shape->is_array() || offsets == nullptr ||
      offsets->items().size() != 2) {
    return absl::InvalidArgumentError(
        "is damaged: its header entry lacks a valid dtype, shape or "
        "data_offsets");
  }
  placed.tensor.type = FindSafetensorsType(*dtype->AsString());
  if (placed.tensor.type == nullptr) {
    return absl::InvalidArgumentError(absl::StrCat(
        "has dtype ", *dtype->AsString(),
        "; only F16, BF16, F32, F64, integers and BOOL are supported"));
  }
  placed.tensor.dtype = placed.tensor.type->dtype;
  for (const Json& extent : shape->items()) {
    if (!extent.AsInt64().has_value()) {
      return absl::InvalidArgumentError(
          "is damaged: it has a dimension that is not an integer");
    }
    placed.tensor.shape.push_back(*extent.AsInt64());
  }
  PARLEY_ASSIGN_OR_RETURN(placed.tensor.elements,
                          ElementsOf(placed.tensor.shape));
  const auto begin = offsets->items()[0].AsUint64();
  const auto end = offsets->items()[1].AsUint64();
  if (!begin.has_value() || !end.has_value() || *begin > *end || *end > bytes) {
    return absl::InvalidArgumentError(
        "is damaged: it has data_offsets that are invalid or outside the file");
  }
  if (*end - *begin != placed.tensor.elements * placed.tensor.type->size) {
    return absl::InvalidArgumentError(
        "is damaged: it has a shape that does not match its size in bytes");
  }
  placed.begin = *begin;
  placed.end = *end;
  return placed;
}

// Its JSON, an object of `length` bytes.
absl::StatusOr<Json> ReadHeader(const FileReader& file, uint64_t& length) {
  if (file.size() < kLengthBytes) {
    return file.Invalid("too short to be a safetensors file");
  }
  PARLEY_RETURN_IF_ERROR(
      file.Read(0, reinterpret_cast<char*>(&length), kLengthBytes));
  if (length > kMaxHeader || length > file.size() - kLengthBytes) {
    return file.Invalid("not a safetensors file, or truncated");
  }
  PARLEY_ASSIGN_OR_RETURN(const std::string header,
                          file.Read(kLengthBytes, length));
  absl::StatusOr<Json> json = Json::Parse(header);
  if (!json.ok() || !json->is_object()) {
    return file.Invalid(absl::StrCat(
        "the file is damaged: invalid safetensors header: ",
        json.ok() ? "not a JSON object" : json.status().message()));
  }
  return json;
}

// Returns the bytes that precede the tensors.
std::string HeadWith(const Json& entries) {
  std::string header = entries.ToString();
  header.resize((header.size() + 7) / 8 * 8, ' ');
  const uint64_t length = header.size();
  return absl::StrCat(
      absl::string_view(reinterpret_cast<const char*>(&length), kLengthBytes),
      header);
}

}  // namespace

absl::StatusOr<std::unique_ptr<TensorFile>> OpenSafetensors(
    const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(auto file, FileReader::Open(path));
  return OpenSafetensors(std::move(file));
}

absl::StatusOr<std::unique_ptr<TensorFile>> OpenSafetensors(
    std::unique_ptr<FileReader> file) {
  uint64_t length;
  const absl::StatusOr<Json> json = ReadHeader(*file, length);
  PARLEY_RETURN_IF_ERROR(json.status());
  const uint64_t data = kLengthBytes + length;
  std::vector<Placed> placed;
  absl::StatusOr<double> weight = 1;
  for (const auto& [name, entry] : json->members()) {
    if (name == kMetadata) {
      weight = ReadWeight(entry);
      if (!weight.ok()) return file->Invalid(weight.status().message());
      continue;
    }
    absl::StatusOr<Placed> one = ReadEntry(name, entry, file->size() - data);
    if (!one.ok()) {
      return file->Invalid(
          absl::StrCat("tensor \"", name, "\" ", one.status().message()));
    }
    placed.push_back(*std::move(one));
  }
  std::stable_sort(
      placed.begin(), placed.end(), [](const Placed& a, const Placed& b) {
        return std::pair(a.begin, a.end) < std::pair(b.begin, b.end);
      });
  uint64_t end = 0;
  for (const Placed& p : placed) {
    if (p.begin != end) {
      return file->Invalid(absl::StrCat(
          "the file is damaged: tensor \"", p.tensor.name,
          "\" overlaps the previous tensor or leaves a gap after it"));
    }
    end = p.end;
  }
  if (data + end != file->size()) {
    return file->Invalid(
        "the file is damaged: unexpected data after the last tensor");
  }
  return std::make_unique<SafetensorsFile>(std::move(file), data,
                                           std::move(placed), *weight);
}

absl::StatusOr<FileNotes> ReadFileNotes(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  uint64_t length;
  PARLEY_ASSIGN_OR_RETURN(const Json json, ReadHeader(*file, length));
  FileNotes notes;
  const Json* const metadata = json.Find(kMetadata);
  if (metadata == nullptr) return notes;
  for (const auto& [name, value] : metadata->members()) {
    if (value.AsString() != nullptr) notes[name] = *value.AsString();
  }
  return notes;
}

absl::StatusOr<std::string> SafetensorsHead(const ParameterSpec& spec,
                                            const FileNotes& notes) {
  Json entries = Json::Object();
  if (!notes.empty()) {
    Json metadata = Json::Object();
    for (const auto& [name, value] : notes) metadata.Set(name, value);
    entries.Set(kMetadata, std::move(metadata));
  }
  const uint64_t size = SizeOf(spec.dtype());
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const TensorSpec& tensor = spec.tensors()[i];
    if (tensor.name == kMetadata) {
      return absl::InvalidArgumentError(
          absl::StrCat("a tensor named ", kMetadata,
                       " cannot be written as safetensors; use .npz instead"));
    }
    Json place = Json::Array();
    place.Add(spec.offset(i) * size);
    place.Add((spec.offset(i) + tensor.elements()) * size);
    Json entry = Json::Object();
    entry.Set("dtype", spec.dtype() == DType::kFloat32 ? "F32" : "F64")
        .Set("shape", Json::Array(tensor.shape))
        .Set("data_offsets", std::move(place));
    entries.Set(tensor.name, std::move(entry));
  }
  return HeadWith(entries);
}

absl::Status AddFileNotes(const std::string& path, const FileNotes& notes) {
  PARLEY_ASSIGN_OR_RETURN(const auto original, FileReader::Open(path));
  uint64_t length;
  PARLEY_ASSIGN_OR_RETURN(Json entries, ReadHeader(*original, length));
  const Json* const earlier = entries.Find(kMetadata);
  Json metadata = earlier == nullptr ? Json::Object() : *earlier;
  for (const auto& [name, value] : notes) metadata.Replace(name, value);
  entries.Replace(kMetadata, std::move(metadata));
  PARLEY_ASSIGN_OR_RETURN(const auto copy, FileReplacer::Create(path));
  PARLEY_RETURN_IF_ERROR(copy->Write(HeadWith(entries)));
  constexpr uint64_t kBlock = 1 << 20;
  for (uint64_t at = kLengthBytes + length; at < original->size();
       at += kBlock) {
    PARLEY_ASSIGN_OR_RETURN(
        const std::string block,
        original->Read(at, std::min(kBlock, original->size() - at)));
    PARLEY_RETURN_IF_ERROR(copy->Write(block));
  }
  return copy->Commit();
}

absl::Status WriteSafetensors(const std::string& path,
                              const ParameterSpec& spec,
                              const ParameterVector& values) {
  return WriteSafetensors(path, spec, values, FileNotes());
}

absl::Status WriteSafetensors(const std::string& path,
                              const ParameterSpec& spec,
                              const ParameterVector& values, double weight) {
  FileNotes notes;
  if (weight != 1) notes[kWeight] = absl::StrFormat("%.17g", weight);
  return WriteSafetensors(path, spec, values, notes);
}

absl::Status WriteSafetensors(const std::string& path,
                              const ParameterSpec& spec,
                              const ParameterVector& values,
                              const FileNotes& notes, bool durable) {
  PARLEY_CHECK(spec.dtype() == values.dtype() &&
               spec.elements() == values.elements());
  PARLEY_ASSIGN_OR_RETURN(const std::string head, SafetensorsHead(spec, notes));
  PARLEY_ASSIGN_OR_RETURN(auto file, FileReplacer::Create(path));
  PARLEY_RETURN_IF_ERROR(file->Write(head));
  PARLEY_RETURN_IF_ERROR(
      file->Write(absl::string_view(values.data(), values.bytes())));
  return file->Commit(durable);
}

}  // namespace parley

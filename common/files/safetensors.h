// The safetensors format: eight bytes, little-endian, with the length of a JSON
// header; the header, which gives each tensor's dtype, shape and place; then
// the tensors' bytes without gaps. https://github.com/huggingface/safetensors
#ifndef PARLEY_COMMON_FILES_SAFETENSORS_H_
#define PARLEY_COMMON_FILES_SAFETENSORS_H_

#include <map>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/files/file_io.h"
#include "common/files/tensor_file.h"
#include "common/model/parameters.h"

namespace parley {

// Reads the header. InvalidArgument says what is wrong.
absl::StatusOr<std::unique_ptr<TensorFile>> OpenSafetensors(
    const std::string& path);
absl::StatusOr<std::unique_ptr<TensorFile>> OpenSafetensors(
    std::unique_ptr<FileReader> file);

// Replaces the file. The tensors lie in the order of the spec.
// InvalidArgument: a tensor is named "__metadata__".
absl::Status WriteSafetensors(const std::string& path,
                              const ParameterSpec& spec,
                              const ParameterVector& values);
// With TensorFile::weight(), where that is not 1.
absl::Status WriteSafetensors(const std::string& path,
                              const ParameterSpec& spec,
                              const ParameterVector& values, double weight);

// What a file says of itself, for people and programs: the format's
// "__metadata__".
using FileNotes = std::map<std::string, std::string>;
// `durable`: as FileReplacer::Commit.
absl::Status WriteSafetensors(const std::string& path,
                              const ParameterSpec& spec,
                              const ParameterVector& values,
                              const FileNotes& notes, bool durable = true);

// The notes of a file; those that are no text are left out. Errors as
// OpenSafetensors.
absl::StatusOr<FileNotes> ReadFileNotes(const std::string& path);

// Replaces a file that WriteSafetensors wrote with a copy that also has these
// notes. Returns NotFound if there is no such file.
absl::Status AddFileNotes(const std::string& path, const FileNotes& notes);

// All of such a file that stands before its numbers. Errors as
// WriteSafetensors.
absl::StatusOr<std::string> SafetensorsHead(const ParameterSpec& spec,
                                            const FileNotes& notes);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_SAFETENSORS_H_

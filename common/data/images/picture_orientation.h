// Reads a picture's orientation from its metadata, as Pillow's exif_transpose
// does.
#ifndef PARLEY_COMMON_DATA_IMAGES_PICTURE_ORIENTATION_H_
#define PARLEY_COMMON_DATA_IMAGES_PICTURE_ORIENTATION_H_

#include <string>

#include "absl/strings/string_view.h"

namespace parley {

// Each member is empty if the file has none.
struct PictureMetadata {
  std::string exif;  // The TIFF header may follow "Exif\0\0".
  std::string xmp;
};

// Looks in the chunks eXIf, tEXt, zTXt and iTXt, and ignores malformed ones.
PictureMetadata FindPngMetadata(absl::string_view file);

// Returns the orientation of the EXIF data or, if that has none, of the XMP
// data, from 1 to 8. Like picture viewers, it takes a missing or malformed one
// for 1, upright.
int OrientationOf(const PictureMetadata& metadata);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_IMAGES_PICTURE_ORIENTATION_H_

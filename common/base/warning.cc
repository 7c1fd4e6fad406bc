#include "common/base/warning.h"

namespace parley {

Json WarningToJson(const Warning& warning) {
  Json json = Json::Object();
  json.Set("code", warning.code)
      .Set("subject", warning.subject)
      .Set("text", warning.text)
      .Set("is_public", warning.is_public);
  return json;
}

Json WarningsToJson(const Warnings& warnings) {
  Json list = Json::Array();
  for (const Warning& warning : warnings) list.Add(WarningToJson(warning));
  return list;
}

Warning WarningOfJson(const Json& json) {
  if (const std::string* const text = json.AsString()) {
    return PublicWarning("", "", *text);
  }
  const Json* const is_public = json.Find("is_public");
  return {json.TextOf("code"), json.TextOf("subject"), json.TextOf("text"),
          is_public != nullptr && is_public->AsBool().value_or(false)};
}

Warnings WarningsOfJson(const Json& list) {
  Warnings warnings;
  for (const Json& item : list.items()) warnings.push_back(WarningOfJson(item));
  return warnings;
}

}  // namespace parley

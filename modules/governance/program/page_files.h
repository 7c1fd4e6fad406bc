// The contents of site.html, site.css and site.js.
#ifndef PARLEY_MODULES_GOVERNANCE_PROGRAM_PAGE_FILES_H_
#define PARLEY_MODULES_GOVERNANCE_PROGRAM_PAGE_FILES_H_

namespace parley {

extern const char* const kSiteHtml;
extern const char* const kSiteCss;
extern const char* const kSiteJs;

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_PROGRAM_PAGE_FILES_H_

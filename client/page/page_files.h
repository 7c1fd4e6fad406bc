// The contents of site.html, site.css and site.js.
#ifndef PARLEY_CLIENT_PAGE_PAGE_FILES_H_
#define PARLEY_CLIENT_PAGE_PAGE_FILES_H_

namespace parley {

extern const char* const kSiteHtml;
extern const char* const kSiteCss;
extern const char* const kSiteJs;

}  // namespace parley

#endif  // PARLEY_CLIENT_PAGE_PAGE_FILES_H_

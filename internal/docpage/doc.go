// Package docpage lets tests read the manual, and keep its generated blocks current.
//
// A table of flags or routes that somebody writes by hand falls behind the code. So a page only marks the place:
//
//	<!-- generated: events -->
//	<!-- end of generated -->
//
// The test TestManualIsCurrent of the package that owns the facts computes the text, and calls [Check].
// That fails while the page has another text. "make reference" runs all these tests with -update, which writes the pages.
package docpage

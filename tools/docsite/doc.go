// Command docsite builds the manual as a site with search, for make docs. It needs git and mdbook in PATH.
//
// The pages are written for the repository, and link to files outside docs. So the site has the layout of the
// repository, and every file that a link reaches from the README. For example, the link ../../examples/orders
// leads to a list of that folder's files. The index docs/README.md gives the table of contents.
//
// The command fails if a link of the finished site leads nowhere.
package main

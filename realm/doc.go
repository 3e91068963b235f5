// Package realm parses, checks and compares realm definitions. A definition lists
// the clusters, services, stores, durables, templates, endpoints and links of a realm. It
// also has the [Rules] of durables, the windows in which stores are read-write ([Window]), and
// the users with their permissions ([Security]).
//
// This package is not offered to users, and may change in any version.
//
// A definition is one YAML or JSON document. [Read] reads it as users save and type it,
// and [Parse] reads it as servers store it. Both are strict: they report all errors at
// once. Each [Problem] has its place in the document and says what to do. Both also
// fill in the defaults, so that the result is complete. A user's document may have short
// forms. [Site.Read] writes them out, so servers store none; [ReadOffline] leaves them.
//
// [Diff] returns the changes between two definitions, and [CheckChangeWith] those that are
// not possible. [Marshal] writes the canonical document: equal definitions give equal
// bytes. [Format] rewrites a document of a user, and keeps its comments. [Schema] describes
// definitions to editors. [Draft] and [ReplaceServers] edit a document and keep the rest of
// its text. [Realm.Split] gives each storage class of a cluster a part of its own.
//
// Each key is one row of a table in keys.go. The row reads, writes and compares the key,
// and tells [Uses] whether earlier releases know it.
//
// # Guarantees
//
//   - Parse never panics, whatever the input. It refuses documents of more than
//     [MaxDocument] bytes without reading them. An ordinary document takes about a
//     second for each megabyte.
//   - The YAML library needs quadratic time for some documents. So the package prepares
//     the library's tokens, and Read refuses documents that stay costly: see tokens.go.
//     Parse accepts them, because stored definitions must load. Never give Parse a
//     stranger's document where other work waits for it.
//   - A Realm without errors is consistent: all references exist, all names are
//     valid and unique within their scope, and all numbers are in range. A subject leads
//     to at most one endpoint, and links bring a message to no store twice.
//   - Everything is deterministic. Nothing depends on a clock, on random numbers or
//     on the order of a map, because package catalog replicates the results.
//
// # What it does not do
//
// It does not assign ids or keep revisions: package catalog does. It does not read
// the configuration of a server.
//
// # Sizes and durations
//
// A size is a whole number of bytes, or text such as 64k, 512MB or 1GiB. Units with an i
// are powers of 1,024, and the others are powers of 1,000. Case does not matter. A
// duration is text with a unit, such as 50ms or 1m30s. [Read], [ParseSize] and
// [ParseDuration] also accept spaces before units, days, and units that are written out.
package realm

// Package lint holds the house rules as tests. It has no code of its own.
//
// `go test ./internal/lint` reads the whole repository, nested modules
// included, and names each place that breaks a rule together with what to do
// instead:
//
//   - layers: which package may import which of ours (layers_test.go, folders_test.go);
//   - lines: no new wide one, and no new statement hidden in a condition (newlines_test.go);
//   - generics: only their owners compile the large ones (generics_test.go);
//   - dependencies: which modules we use at all, and where (deps.txt);
//   - purity: no clock, chance, goroutine, file or socket in the packages that
//     run while entries are applied (rules_test.go);
//   - calls: no real sleep in a test, no skip but that of testtier.Long, no
//     fmt.Print and no package-wide logger outside commands (rules_test.go);
//   - shape: package comments that go doc shows, package names, size of
//     interfaces (shape_test.go);
//   - offers: users can import only the packages that docs/reference/promises.md offers, and shared or older
//     ones that say that they are not offered (offered_test.go);
//   - ignore comments: each gives its reason (ignore_test.go);
//   - pages: the symbols, files and links that they name exist (architecture_test.go,
//     docs_test.go).
//
// It does not judge what the compiler, go vet and staticcheck judge already,
// and it cannot see that a map is ranged over into state: the state hash and
// the simulator find that.
//
// A rule is changed here, in review. For a single exception, write
// `//lint:ignore house reason` on the line above; this works for calls, go
// statements and interfaces. Layers, dependencies, imports and names have their
// exceptions in the tables here.
package lint

# The everyday targets. The long runs and the experiments are in tools/experiments.mk.

.PHONY: help demo test fmt lint check ci proto reference docs sim chaos bench release release-check

SEED ?= 1
SEEDS ?= 1
TIME ?= 1m
STEPS ?= 2000
FAULTS ?= all
WORKLOAD ?= streams
TARGETS ?= linux/amd64 linux/arm64 darwin/arm64 windows/amd64
LIST := awk -F ':.*\#\# ' '/^[a-z-]+:.*\#\# / { printf "%-18s %s\n", $$1, $$2 }'

help: ## these targets; make help-all adds the long runs and the experiments
	@$(LIST) Makefile

demo: ## three servers under load, of which the leader is killed
	CGO_ENABLED=0 go run ./cmd/perdure demo

test: ## the plain tests, as in the README
	CGO_ENABLED=0 go test ./...

fmt: ## formats the Go files
	gofmt -w $$(find . -name .git -prune -o -name '*.go' -print)

lint: ## gofmt, vet, staticcheck, errcheck, ineffassign and the house rules, as in CI
	.ci/run format vet staticcheck lint
	CGO_ENABLED=0 go vet ./... # the plain tests must also build without the tag
	CGO_ENABLED=0 go test ./internal/lint

check: lint ## the linters, the generated code and both tiers of tests
	.ci/run generated
	CGO_ENABLED=0 go test -tags integration -timeout 1h ./...

ci: ## all checks that decide whether a change lands; as root on Debian, where it installs packages
	.ci/run

proto: ## regenerate the code of api/
	cd tools && go run ./protogen

reference: ## regenerate the tables and pages of the manual that come from the code
	go test -p 1 $$(git grep -l '^func TestManualIsCurrent' -- '*_test.go' | sed 's|^|./|; s|/[^/]*$$||') -run TestManualIsCurrent -update

docs: ## the manual as a site with search, in site/; needs mdbook
	cd tools && go run ./docsite

sim: ## make sim SEED=42 replays a seed; SEEDS= STEPS= FAULTS=default|all WORKLOAD=streams|kinds|queues|groups|pieces|defaults|links|sites
	go test ./integration/sim -run TestSim -seed $(SEED) -seeds $(SEEDS) -steps $(STEPS) -workload $(WORKLOAD) -faults $(FAULTS) -timeout 0

chaos: ## all workloads under all faults, on real servers; TIME= for each seed, SEED= SEEDS= MODE=memory|async|sync ARGS=
	go test ./integration/chaos -run 'TestChaos$$' -count 1 -timeout 0 -v -time $(TIME) -seed $(SEED) -seeds $(SEEDS) -mode '$(MODE)' $(ARGS)

bench: ## one load on three servers of its own; docs/reference/benchmarks.md has the others
	go run ./cmd/perdure bench publish

release: ## archives, Debian packages, images, the Helm chart, the wheel, the npm file, SBOMs and SHA256SUMS in dist/; VERSION=1.2.3 TARGETS="linux/amd64 ..." DIST=
	cd tools && go run ./release -version '$(VERSION)' -out '$(abspath $(or $(DIST),dist))' -program '$(abspath $(PROGRAM))' $(TARGETS)

release-check: ## each way to install, and govulncheck; as root. PROGRAM= names a built perdure; ARGS='-skip GoInstall'
	PROGRAM='$(abspath $(PROGRAM))' tools/deploycheck/run -run 'TestDist|TestRelease' $(ARGS)
	tools/vulncheck

include tools/experiments.mk

# Long runs, experiments, and the steps of a release. The Makefile includes this file; make help-all lists the targets.

.PHONY: help-all cross race watermill amqp amqp-differential amqp-delayed amqp-scale chaos-packages rehearsal disasters starved buckets members
.PHONY: moves decay decay-cost fuzz storm soak long-soak poison fencing takeover urgent priorities links sites scaling ways greedy guards backlogs
.PHONY: filesystems unguarded polls flights bench-packages figures figures-smoke figures-render newest-grpc images manifests vulncheck deploy-check deploy-all chart-upgrade

GREEDY := $(or $(TMPDIR),/tmp)/perdure-greedy

help-all: help
	@echo
	@$(LIST) tools/experiments.mk | sort

cross: ## builds the program for the other systems that its users have
	for t in windows/amd64 darwin/arm64 linux/arm64; do GOOS=$${t%/*} GOARCH=$${t#*/} CGO_ENABLED=0 go build -o /dev/null ./client ./cmd/perdure || exit 1; done

race: ## all tests of the packages that have goroutines, also the long ones, under the race detector
	CGO_ENABLED=1 go test -race -tags integration -timeout 1h ./client/... ./server/... ./cluster/... ./gateway/...

watermill: ## Watermill's own tests in all modes; those that restart servers run without the race detector
	cd integration/watermill && CGO_ENABLED=1 go test -race -count 1 . && go test -count 1 -run 'Test/TestReconnect' . && go test -count 1 -run OverHTTP . -whole

amqp: ## four suites of other projects, Celery and six clients, on RabbitMQ and on the AMQP gateway; ARGS='java -side door -only Confirm'
	integration/amqp/run $(ARGS)

amqp-differential: ## 2,000 seeded sequences of AMQP methods get the same answers from RabbitMQ and from the gateway; ARGS='-seed 7 -seeds 1'
	integration/amqp/run exec go test -tags amqp -count 1 -timeout 1h -v ./integration/amqp/differential $(ARGS)

amqp-delayed: ## 1,000,000 delayed messages through killed leaders, a backup with its restore, and a switch of sites
	go test -tags integration ./gateway/amqp -run DelayedMessagesOutliveFaults -count 1 -timeout 2h -v -delayed 1000000

amqp-scale: ## the AMQP gateway with 100,000 bindings, 10,000 connections, 100,000 temporary queues, and an idle queue beside a busy one
	cd bench/peers && go test -run '^$$' -bench Door -benchtime 1x -timeout 0 -v .
	go test -tags integration ./gateway/amqp -run 'TemporaryQueues|BesideBusyOne' -count 1 -timeout 0 -v -temporary 100000 -busy 1000

chaos-packages: ## make chaos with workers in Python and TypeScript that crash, hang and block; it installs their tools
	integration/clients/run exec $(MAKE) chaos ARGS='-packages $(ARGS)'

rehearsal: TIME = 90m
rehearsal: ## the chaos test with everything at once, on an idle machine with Linux; TIME= SEED= PACE=20 SLOW=2 ARGS=
	@# Timers may be a millisecond late, as in .ci/run. That saves a tenth of the processor time.
	echo 1000000 >/proc/self/timerslack_ns; $(MAKE) chaos-packages TIME=$(TIME) MODE=sync \
		ARGS='-rehearsal -sites sync -tls on -backup-every 4m -pace $(or $(PACE),20) -slow $(or $(SLOW),2) $(ARGS)'

disasters: ## 30 restores under running programs; then a site is lost in a bad moment, twice, and the tools must tell the truth; SEED= SEEDS= ARGS=
	go test -tags integration ./integration/setup -run TestRestoresUnderRunningPrograms -count 1 -timeout 0 -v -restores 30
	go test ./integration/chaos -run TestDisasters -count 1 -timeout 0 -v -seed $(SEED) -drills $(SEEDS) $(ARGS)

starved: ## ten minutes of full load beside a busy loop on each core: no server may close or refuse anything
	go test -tags integration ./integration -run TestStarvedServersStayHealthy -count 1 -timeout 0 -v -starved 10m

buckets: ## backups to SeaweedFS and rclone, whose programs weed and rclone must be in PATH: kills, an outage, the loss of all servers; the memory for 5 GB, or MB=
	integration/clients/run exec go test -tags s3 ./integration/buckets -count 1 -v -timeout 0 -backup-mb $(or $(MB),5000)

members: ## server replace and a new read replica end in 30 of 30 rounds, with three storage classes
	go test -tags integration ./cmd/perdure -run TestChangesOfMembersEnd -count 1 -v -timeout 0 -member-rounds 30

moves: ## moves 200 MB to another cluster with two kills; 50 kills beside a voter of weight 0; 100 MB in a read replica in memory
	go test -tags integration ./integration -run 'TestMoveUnderLoad|TestVoterThatDoesNotLead|TestReadReplicaInMemory' -count 1 -parallel 1 -v -move-mb 200 -yield-kills 50 -reader-mb 100

decay: ## 100 damaged entries on each of three servers, in a backlog of 1 GB; it needs 4 GB in TMPDIR
	go test -tags integration ./integration -run TestDecayOnEveryServer -count 1 -v -timeout 30m -decay-mb 1000

decay-cost: ## what the verification in the background costs publishers and idle servers, in alternating runs; ARGS='-decay-rounds 10'
	go test -tags integration ./integration -run '^$$' -bench BackgroundVerification -benchtime 1x -v -timeout 60m $(ARGS)

fuzz: ## guided fuzzing, two seconds for each target; the ordinary tests run only their seeds
	.ci/run fuzz

storm: ## storms over whole servers in virtual time; make storm SEED=42 SEEDS=20 ARGS='-faults wipe,resize'
	go test -tags integration ./integration/storm -run TestStorms -count 1 -timeout 0 -v -seed $(SEED) -seeds $(SEEDS) $(ARGS)

soak: ## all tests with their large sizes, the chaos test in each mode, also with sites, and 14,000 seeds of the simulator
	go test -tags integration,soak -timeout 0 ./...
	$(MAKE) chaos SEEDS=3
	$(MAKE) chaos SEEDS=3 ARGS='-sites sync'
	$(MAKE) chaos SEEDS=3 ARGS='-sites async'
	go test ./integration/sim -run TestSim -seed $(SEED) -seeds 5000 -steps $(STEPS) -workload $(WORKLOAD) -faults all -timeout 0
	$(MAKE) sim WORKLOAD=queues SEEDS=5000
	$(MAKE) sim WORKLOAD=links SEEDS=2000
	$(MAKE) sim WORKLOAD=sites SEEDS=2000

long-soak: ## 20,000 seeds in eight chunks, at low priority; SEED= is the first one
	for first in $$(seq $(SEED) 2500 $$(($(SEED) + 19999))); do \
		nice -n 19 go test ./integration/sim -run 'TestSim$$' -seed $$first -seeds 2500 -steps $(STEPS) -workload $(WORKLOAD) -faults all -workers 2 -timeout 0 || exit 1; \
	done

poison: ## ten million messages, one of which always fails
	PERDURE_POISON=10000000 go test -tags integration ./integration/durables -run TestPoison -count=1 -v

fencing: ## two holders of a lock never write with one token: 10,000 seeds, and 100 rounds of SIGSTOP
	go test ./integration/sim -run 'TestSim$$' -workload groups -seed $(SEED) -seeds 10000 -steps 500 -workers 2 -timeout 0
	go test -tags integration ./integration/groups -run TestStoppedHolderIsFenced -count 1 -v -rounds 100

takeover: ## how long standbys and members of groups need to take over
	go test -tags integration ./integration/groups -run '^$$' -bench Takeover -benchtime 10x

urgent: ## how long an urgent message waits behind 100,000 others, with client.Merge
	go test -tags integration ./integration -run '^$$' -bench Urgent -benchtime 1000x

priorities: ## 32 levels behind 10,000,000 messages: the wait of an urgent one, the rate of draining, and memory; needs 12 GB of disk
	go test -tags integration ./integration -run '^$$' -bench Levels -benchtime 1x -timeout 0 $(ARGS)
	go test ./store -run '^$$' -bench MemoryOfPriorities -benchtime 1x

links: ## a mesh of three sites, 40 ms apart: times, bytes, the drain of a backlog, and 30 killed leaders; ARGS=
	go test -tags integration ./integration -run '^$$' -bench Links -benchtime 1x $(ARGS)

sites: ## a standby site, 40 ms away: times, bytes, switches, promotions and outages; needs root. PART= names one part; ARGS=
	go test -tags integration ./integration -run '^$$' -bench 'Sites/$(PART)' -benchtime 1x -timeout 0 -v $(ARGS)

scaling: ## 1 to 4 clusters on 3 to 12 servers with capped bandwidth, three runs each; needs root. PART=4on12 names one layout; ARGS='-scaling-mbit 4'
	go test -tags integration ./integration -run '^$$' -bench 'Scaling/$(PART)' -benchtime 1x -count 3 -timeout 1h -v $(ARGS)

ways: ## a deeper search for states of two sites from which status names no way out; DEEPER= adds events
	go test -tags integration ./server/internal/sitemodel -run TestStatusNamesAWayOut -timeout 0 -v -deeper $(or $(DEEPER),1)

greedy: ## what one greedy client with 10,000 connections costs the others; then the rate of a bystander beside a greedy user of HTTP and gRPC
	go build -o $(GREEDY) ./cmd/perdure
	go test -tags integration ./integration/greedy -run 'GreedyClient|KeepsItsRate' -v -count 1 -timeout 30m -program $(GREEDY) -connections 10000 -lasting 10s -flat-out; status=$$?; rm -f $(GREEDY); exit $$status

guards: ## every route under every misuse at a server with 1 GiB: each kind, and then all kinds at once, with three times the requests of CI; needs TMPDIR on a disk; ARGS=
	go test -tags integration ./integration/greedy -run TestGuards -v -count 1 -timeout 1h -times 3 -stay 5s -mixed $(ARGS)

backlogs: ## servers under a memory cap: each kind of backlog, every call with a body, broadcasts, 2,000 idle workers, and 5,000,000 automatic keys; needs the right to make control groups, and TMPDIR on a disk
	go test -tags integration,disks ./integration/greedy -run UnderMemoryCap -v -count 1 -timeout 2h -backlogs

filesystems: ## servers on full ext4, XFS and btrfs; needs root, xfsprogs and btrfs-progs
	go test -tags integration,disks ./integration -run FullDiskDrains -v -count 1 -timeout 1h -filesystems ext4,xfs,btrfs

unguarded: ## each kind of misuse fails against a server that is built without its guard
	go test -tags integration ./integration/greedy -run NeedsItsGuard -v -count 1 -timeout 1h -unguarded

polls: ## the memory and the processor time of 10,000 waiting receives of the data API
	go build -o $(GREEDY) ./cmd/perdure
	go test -tags integration ./integration/greedy -run WaitingPolls -v -count 1 -program $(GREEDY) -polls 10000 -lasting 20s; status=$$?; rm -f $(GREEDY); exit $$status

flights: ## workers in Python, TypeScript and Go process the 20,000 flights behind HAProxy, while processes are killed
	integration/clients/run -run TestFlights -flights 20000 -timeout 30m -v

bench-packages: ## the processor time of the packages for Python and TypeScript, beside pika and amqplib on RabbitMQ; ARGS='--rounds 5'
	bench/packages/run $(ARGS)

figures: ## measures Perdure beside NATS and RabbitMQ for at most 40 minutes, and writes the tables and the chart; needs an idle machine
	integration/amqp/run exec bench/peers/figures/run

figures-smoke: ## make figures with five short loads, into a temporary folder
	integration/amqp/run exec bench/peers/figures/run smoke

figures-render: ## writes the tables and the chart again from the kept results
	cd bench/peers && go run ./figures render figures/results ../..

newest-grpc: ## tests the server and the client with the newest gRPC, and leaves go.mod as it is; GRPC=v1.86.0 names a version
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && cp go.mod go.sum "$$dir" && export GOWORK=off && \
		go get -modfile="$$dir/go.mod" google.golang.org/grpc@$(or $(GRPC),latest) && \
		go test -mod=mod -modfile="$$dir/go.mod" -tags integration -timeout 1h $(or $(PACKAGES),./server/internal/base/guard ./perduretest ./client)

images: ## only the images and the Helm chart of make release
	cd tools && go run ./release -images -version '$(VERSION)' -out '$(abspath $(or $(DIST),dist))' -program '$(abspath $(PROGRAM))' $(filter linux/%,$(TARGETS))

manifests: ## regenerate deploy/kubernetes from the Helm chart
	tools/deploycheck/with deploy/helm/manifests.sh

vulncheck: ## govulncheck, which fails without its database; VULNDB=file:///path names a copy
	tools/vulncheck

deploy-check: ## runs the files of deploy/ in namespaces, as root; PROGRAM= names a built perdure; ARGS='-run TestOneLine'. A check that cannot run prints NOT RUN
	$(if $(PROGRAM),,go build -o bin/perdure ./cmd/perdure)
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && program='$(abspath $(or $(PROGRAM),bin/perdure))' && \
		$(MAKE) images TARGETS="linux/$$(go env GOARCH)" DIST="$$dir" PROGRAM="$$program" && \
		tools/deploycheck/with go -C tools test -tags deploy -count 1 -parallel 4 -timeout 30m -v ./deploycheck -program "$$program" -images "$$dir" $(ARGS)

chart-upgrade: ## upgrades the Helm chart of 0.5.0 to this one, and rolls it back, at a real API server; needs root
	tools/deploycheck/with go -C tools test -tags deploy,chartupgrade -count 1 -v ./deploycheck -run TestChartUpgrade

deploy-all: ## make deploy-check with the image's own build, the installations of make release-check, and the types of Kubernetes
	PROGRAM= tools/deploycheck/run
	cd tools/kubecheck && go test -tags deploy -count 1 .

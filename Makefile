# `make cluster` and `make test` need what the build needs, and nothing else. The other targets install what they lack, below
# target/ where that is possible, and ask before they use sudo for that. `make help` lists them.
# The longer recipes are in scripts/, and run in this folder.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.ONESHELL:
.NOTPARALLEL:
.DEFAULT_GOAL := help

# The one place for versions of what is installed from outside of Cargo.lock.
PYTHON_PACKAGES := redis==8.2.1 rq==3.1.0 celery[redis]==5.7.0 django==5.2.20
# The libraries that search have an environment of their own: they bring hiredis, which changes how redis-py reads replies.
SEARCH_PACKAGES := $(filter redis==%,$(PYTHON_PACKAGES)) redisvl==0.30.0 redis-om==1.2.0 langgraph==1.3.7 \
    langgraph-checkpoint==4.4.2 langgraph-checkpoint-redis==0.5.2
NODE_PACKAGES := ioredis@6.2.0 bullmq@6.9.14 redlock@4.2.0 socket.io@4.8.4 socket.io-client@4.8.4 \
    @socket.io/redis-adapter@8.3.0 cluster-key-slot@1.1.2 playwright-core@1.66.1
PYTHON_LINTERS := ruff==0.17.9 mypy==2.5.0
# For the clients in benches/python. SciPy is there for its docstrings, which make the text long enough for 100,000 embeddings.
BENCH_PACKAGES := $(filter redis==%,$(PYTHON_PACKAGES)) hiredis==3.5.0 numpy==2.4.6 onnxruntime==1.32.0 tokenizers==1.0.1 \
    huggingface_hub==2.10.0 scipy==1.17.1
# Programs from conda-forge: the name by which the tests know one, and its package.
PINNED_PYTHON := python:python=3.11
PINNED_NODE := node:nodejs=26
REFERENCE := reference:redis-server=7.0.12
PEERS := valkey:valkey-server=9.1 redis_8:redis-server=8.8 redis_7:redis-server=7.2 helm:kubernetes-helm=4.2
# For backups to S3: a server, and the program that copies them.
S3 := seaweedfs:seaweedfs=4.18 rclone:rclone=1.73
# For `make test-kubernetes`.
KUBERNETES := kubernetes:kubernetes-server=1.34 kubectl:kubernetes-client=1.34 etcd:etcd=3.4 $(filter helm:%,$(PEERS))
# For `make test-packages`: the release of Debian in its machines and its image, and the package of conda-forge with Compose.
DEBIAN := bookworm
COMPOSE := compose:docker-compose
# For `make docs`: the builder of the site, and the checker of its links.
MDBOOK := mdbook:mdbook=0.5.2
LYCHEE := lychee:lychee=0.23
CARGO_DENY := cargo-deny=0.19.0
ACTIONLINT := actionlint=1.7.12
CARGO_FUZZ := cargo-fuzz@0.13.2
# The last release of Ringslot, from which users upgrade.
RELEASED := 6378729f9a81b54a6325ff0c2eb5736e8bc6682d

# The local cluster: primaries, replicas of each, the first port, data cores of each node, the nodes' directory.
# With PLAIN_PORT, it is one primary with two replicas, which have plain ports from that one on.
PLAIN_PORT ?=
NODES ?= $(if $(PLAIN_PORT),1,3)
REPLICAS ?= $(if $(PLAIN_PORT),2,0)
PORT ?= 7000
CORES ?= 1
DIR ?= ringslot-cluster
# With LOAD=yes it gets a light load. ADMIN_PORT is the port of its console: by default 1000 above PORT, and 0 for none.
LOAD ?=
ADMIN_PORT ?=
# Which example to run, in which language, and on which cluster: host:port, or several with commas between them.
NAME ?=
WITH ?= python
ADDRESS ?=
# Where `make install` puts the server: below DESTDIR, if that is set, as packagers want it.
PREFIX ?= /usr/local
DESTDIR ?=
# Where `make dist` puts the packages, and the program that it packs. Without one, deploy/pgo.sh builds the server.
# `make soak`, `make test-memory`, `make test-failovers`, `make test-packages`, `make test-kubernetes` and `make test-kernels` run that program, too.
DIST ?= target/dist
BINARY ?=
# The parts of `make test-packages`.
PARTS ?= lintian service cluster image compose cargo
# `make test-kubernetes`: its situations (by default all), how many run at a time, and the program of the last release for
# the upgrades from its chart (by default the same as for the rest). Without that program, `make test-upgrade` builds it.
SITUATIONS ?=
JOBS ?= 2
OLD_BINARY ?=
# `make test-power`: the power losses of each shape after its founding, and the shapes of tests/deploy/power.py, or `all`.
CUTS ?= 1
SHAPES ?=
IS_ROOT := $(filter 0,$(shell id -u))
# The versions of Linux for `make test-kernels`: a series, or one build of Debian such as 6.1.0-47. It takes SITUATIONS, too.
KERNELS ?= 6.1 6.12
# The steps of `make release-check`, as patterns such as `sim-*`. By default, all that have not passed yet.
STEPS ?=
# After a repair of the program: the steps that it can touch. The others keep the results of the run before.
REPEAT ?=
# A part of `make test` or `make test-all`: the tests of a crate, or of files in tests/tests/. ONLY keeps the tests of the crate
# that have this text in their names, or those of the suite whose names begin with it.
CRATE ?=
SUITE ?=
ONLY ?=
# With ENGINE=epoll, the servers of the suites run with `io-engine epoll`, under a seccomp filter that refuses io_uring. That is
# the default where io_uring cannot be used. With ENGINE=uring, the tests fail there.
ENGINE ?=
# The suites that `make test-epoll` runs that way: those of clients, clusters and resources.
EPOLL_SUITES := clients half_closed listening cluster resources
# The tests that `make test-compressed` runs: the suites of commands, and those of the handlers in the crate `commands`.
COMPRESSED_TESTS := commands:: data::
# With SUDO=yes, nothing asks before it uses sudo.
SUDO ?=
# A copy of the folder test/dumps of https://github.com/redis/librdb, for `make test-samples`.
RINGSLOT_RDB_SAMPLES ?=
# A folder with recorded answers to queries, for `make test-recorded`. crates/values/search/tests/recorded.rs describes its files.
RINGSLOT_SEARCH_SAMPLES ?=
# The seed of the random cases in `make test`. It is fixed, so that a failure belongs to the change.
export PROPTEST_RNG_SEED ?= 1
# With how many new seeds `make test-random` repeats them.
ROUNDS ?= 100
# How long each fuzz target runs, and `address` for AddressSanitizer.
FUZZ_SECONDS ?= 60
SANITIZER ?= none
# The data structures of `make fuzz-structures`, of which JOBS run at a time.
STRUCTURES ?= $(shell sed -nE 's/^    ([a-z_]+): [0-9_]+,$$/\1/p' crates/testing/structures/src/lib.rs)
# `make coverage`: the crates that it examines, and the only packages whose tests run, such as `rdb aof`. The package `tests` has
# the suites. It also takes SUITE and ONLY. With ADD=yes, the tests of the runs before count as well.
COVER ?= datatypes keyspace timeseries arrays rdb aof apply
PACKAGES ?=
ADD ?= no
# Which runs of the simulator: one seed, or how many, or for how many hours.
SEED ?=
SEEDS ?= 1000
HOURS ?=
# The part of the simulator, as `sim --help` names them. By default, the main ones. Of the part `pairs`, it plays one in ONE_IN.
PART ?=
ONE_IN ?= 1
# `make test-failovers` plays faults to Ringslot and to Valkey: their kinds (by default all), their number (by default three of
# each kind), and how many at a time. Before that, it forces so many failovers with sync commit and again without. 0 skips a part.
KINDS ?=
FAULTS ?=
AT_ONCE ?= 4
FAILOVERS ?= $(if $(KINDS),0,100)
# `make test-moments` runs only the cells that have this text in their names, or one of several with `;` between them.
CELLS ?=
# `make test-memory`: its only commands, such as `SET JSON.*`, its only ways, and whether it prints the cells that pass. It also takes
# CORES (by default 1 and 8), JOBS, SEED, and as PART a number of calls that are drawn.
COMMANDS ?=
WAYS ?=
HABITS ?=
VERBOSE ?= no
# How often `make test-stops` stops a cluster, with snapshots alone and again with an AOF.
STOPS ?= 20
# `make soak`: its settings, whether they run at the same time, the minutes of each, the size of the data, and the only
# events that are to happen.
SETTING ?= standalone cluster sync small
TOGETHER ?= no
MINUTES ?= 10
MEGABYTES ?= 300
EVENTS ?=
# The arguments of benches/run for `make bench`, in place of its usual measurements. For `make bench-cores`, more arguments.
BENCH_ARGS ?=

TARGET := $(abspath $(or $(CARGO_TARGET_DIR),target))
TOOLS := $(abspath target/tools)
PYTHON := $(abspath target/python)
SEARCH_PYTHON := $(abspath target/python-search)
LINTERS := $(abspath target/linters)
NODE := $(abspath target/node)
SITE := $(abspath target/site)
ROOTS := $(abspath target/packages)
FUZZ_TARGETS := $(notdir $(basename $(wildcard tests/fuzz/fuzz_targets/*.rs)))
EXAMPLES := $(filter-out connection,$(sort $(notdir $(basename $(wildcard examples/python/*.py)))))

# The arguments of cargo for the tests that CRATE and SUITE choose, and the filters of their names. The simulator is in `test-long`.
MANIFEST := $(or $(wildcard crates/*/$(CRATE)/Cargo.toml),$(if $(CRATE),$(error There is no crate $(CRATE) in crates/)))
TESTS := $(if $(CRATE),--manifest-path $(MANIFEST) --tests,--workspace --exclude ringslot-sim $(if $(SUITE),--test suites,--tests))
FILTERS := $(if $(SUITE),$(addsuffix ::$(ONLY),$(SUITE)),$(ONLY))
IS_PART := $(CRATE)$(SUITE)$(ONLY)
LONG_TESTS := $(shell grep -v "^[\#]" tests/long.txt)
# Ignored tests that have a target or a command of their own.
ELSEWHERE := --skip moments::every_cell --skip rolling_upgrade:: --skip samples:: --skip recorded:: --skip speed_compared_with_redis

# Tools that this file installs are found first.
export PATH := $(TOOLS)/bin:$(PATH)
export RINGSLOT_PYTHON := $(PYTHON)/bin/python
export RINGSLOT_SEARCH_PYTHON := $(SEARCH_PYTHON)/bin/python
export RINGSLOT_NODE_MODULES := $(NODE)/node_modules
export RINGSLOT_PEERS := $(abspath target/peers)
export RUSTC_WRAPPER ?= $(CURDIR)/scripts/rustc.sh
ifdef ENGINE
export RINGSLOT_TEST_ENGINE := $(ENGINE)
endif

.PHONY: help
help: ## List the targets
	@echo "Targets (variables in brackets):"
	sed -nE 's/^([a-z-]+):.*## (.*)/  \1\t\2/p' Makefile | expand -t 20

.PHONY: cluster
cluster: build ## Start a local cluster in the foreground [NODES REPLICAS PORT PLAIN_PORT CORES DIR LOAD ADMIN_PORT]
	@exec "$(TARGET)/fast/ringslot" cluster --nodes $(NODES) --replicas $(REPLICAS) --port $(PORT) --cores $(CORES) \
	    --dir "$(DIR)" $(if $(filter-out no,$(LOAD)),--load) $(if $(ADMIN_PORT),--admin-port $(ADMIN_PORT)) \
	    $(if $(PLAIN_PORT),--plain-port $(PLAIN_PORT))

# Without ADDRESS, this uses the cluster of `make cluster`. If nothing listens on its port, it starts a temporary one.
.PHONY: example
example: $(if $(filter $(EXAMPLES),$(NAME)),$(filter python node,$(WITH))) ## Run one of examples/ [NAME WITH ADDRESS PORT]
	@case "$(filter $(EXAMPLES),$(NAME)):$(WITH)" in
	    ?*:python) run=("$(RINGSLOT_PYTHON)" "examples/python/$(NAME).py") ;;
	    ?*:node) run=(env NODE_PATH="$(RINGSLOT_NODE_MODULES)" node "examples/node/$(NAME).cjs") ;;
	    *) echo "Usage: make example NAME=sessions WITH=python. WITH is python or node. NAME is one of: $(EXAMPLES)" >&2; exit 1 ;;
	esac
	if [ -z "$(ADDRESS)" ] && ! (: </dev/tcp/127.0.0.1/$(PORT)) 2>/dev/null; then
	    echo "==> no cluster runs on port $(PORT): starting a temporary one"
	    $(MAKE) --no-print-directory build
	    run=(scripts/with-cluster.sh "$(TARGET)/fast/ringslot" $(PORT) "$${run[@]}")
	fi
	RINGSLOT_ADDRESS="$(or $(ADDRESS),127.0.0.1:$(PORT))" "$${run[@]}"

.PHONY: build
build: compiler ## Build the server with the quick optimised profile
	@scripts/build-fast.sh "$(TARGET)" ringslot

# Only the copying needs rights: the build belongs to the user. `sudo make install`, where root has no Rust, installs what
# was built before.
.PHONY: install
install: ## Build the server with link-time optimisation and install it [PREFIX DESTDIR]
	@if command -v cargo >/dev/null || [ ! -x "$(TARGET)/release/ringslot" ]; then
	    $(MAKE) --no-print-directory compiler
	    cargo build --release --locked --bin ringslot
	fi
	scripts/install/ringslot.sh "$(TARGET)/release/ringslot" "$(DESTDIR)$(PREFIX)/bin"

.PHONY: dist
dist: $(if $(BINARY),,pgo) ## Make a tarball and a Debian package [DIST BINARY]
	@deploy/dist.sh "$(or $(BINARY),$(TARGET)/pgo/ringslot)" "$(DIST)"

.PHONY: pgo
pgo: compiler ## Build the server with profile-guided optimisation: target/pgo/ringslot [LLVM_PROFDATA]
	@scripts/install/apt.sh redis-benchmark:redis-tools
	deploy/pgo.sh

.PHONY: docs
docs: ## Build the manual as a site with search: target/site/book/index.html
	@scripts/install/peers.sh "$(RINGSLOT_PEERS)" $(MDBOOK)
	folder="$$(scripts/install/interpreter.sh "$(RINGSLOT_PEERS)" $(PINNED_PYTHON) python3:python3)"
	"$$folder/python3" scripts/gather_site.py "$(SITE)"
	"$(RINGSLOT_PEERS)/mdbook/bin/mdbook" build "$(SITE)"
	echo "==> open $(SITE)/book/index.html"

# These targets test the server that `test-build` has built, unless RINGSLOT_BIN names another.
check test test-long test-random test-programs test-epoll test-compressed test-peers test-moments test-stops test-failovers test-upgrade: export RINGSLOT_BIN ?= $(TARGET)/debug/ringslot

# The server is built together with tests. Alone, it would get other features of some dependencies, and a second build.
.PHONY: test-build
test-build: compiler
ifndef CRATE
	@scripts/build-tests.sh $(TESTS) --bin ringslot
	# What would stop every node is better told once.
	"$(TARGET)/debug/ringslot" doctor --cores 2
else ifeq ($(CRATE),runtime)
	@# The server tells whether these tests can use io_uring.
	cargo build --workspace --test model --bin ringslot
endif

.PHONY: test
test: test-build ## Run the quick tests that need nothing but the build [CRATE SUITE ONLY ENGINE]
	@RINGSLOT_BUILD_ONLY=yes scripts/run-tests.sh $(TESTS) -- $(FILTERS) $(if $(IS_PART),,$(addprefix --skip ,$(LONG_TESTS)))
	scripts/not-run.sh $(TESTS) -- $(FILTERS)
	$(if $(IS_PART),,echo "==> not run: tests/long.txt with the simulator and the model checker: make test-long or test-all")

# With the tests of `config`, dependencies get the same features as in `make test`, and are not built again.
.PHONY: test-long
test-long: compiler $(if $(ONLY),,test-build model) ## Run the tests of tests/long.txt, the seeds of the simulator, its planted bugs and the model checker [ONLY]
	@$(if $(ONLY),,RINGSLOT_BUILD_ONLY=yes scripts/run-tests.sh $(TESTS) -- $(LONG_TESTS))
	scripts/run-tests.sh -p ringslot-sim -p ringslot-config --tests -- $(ONLY)

.PHONY: test-all
test-all: test $(if $(CRATE)$(SUITE),,test-long) test-programs $(if $(IS_PART),,test-epoll test-compressed test-site $(if $(RINGSLOT_RDB_SAMPLES),test-samples))
test-all: $(if $(IS_PART),,$(if $(RINGSLOT_SEARCH_SAMPLES),test-recorded) $(if $(IS_ROOT),test-power))
test-all: ## Add test-long, and the tests that need other programs, namespaces or many open files [CRATE SUITE ONLY ENGINE SUDO]
ifeq ($(IS_PART),)
	@echo "==> not run: $(if $(RINGSLOT_RDB_SAMPLES),,test-samples, )$(if $(RINGSLOT_SEARCH_SAMPLES),,test-recorded, )$(if $(IS_ROOT),,test-power (needs root), )test-random, test-moments, test-memory, test-upgrade, test-packages, test-kubernetes, test-kernels, miri and soak (see make help)"
endif

# With less data, the soak's floods can take all cache keys of one core before the slow cores of the test build have evicted theirs.
.PHONY: test-slow
test-slow: test-random test-upgrade ## Run what takes too long for .ci/run: test-random, test-upgrade, four minutes of soak, and a part of test-kubernetes
	@$(MAKE) --no-print-directory soak MINUTES=1 MEGABYTES=120 BINARY="$(TARGET)/debug/ringslot"
	$(MAKE) --no-print-directory test-kubernetes SITUATIONS="rollout crashes tls_switched_on" JOBS=3 BINARY="$(TARGET)/debug/ringslot"

.PHONY: test-random
test-random: test-build ## Repeat the random cases of `make test` with new seeds [ROUNDS CRATE]
	@RINGSLOT_BUILD_ONLY=yes scripts/random-cases.sh $(ROUNDS) $(TESTS)

.PHONY: test-programs
test-programs: reference peers $(if $(CRATE),,python node prometheus balancer s3) namespaces
test-programs: $(if $(CRATE),,$(if $(filter applications,$(or $(SUITE),applications)),python-search))
test-programs: $(if $(CRATE),,$(if $(filter console operations,$(or $(SUITE),console)),browser)) test-build
	@scripts/run-tests.sh $(TESTS) -- --ignored $(ELSEWHERE) $(FILTERS)

.PHONY: test-epoll
test-epoll: reference python node namespaces test-build ## Run the suites of clients, clusters and resources with epoll, where io_uring is refused
	@export RINGSLOT_TEST_ENGINE=epoll
	scripts/run-tests.sh --workspace --test suites -- --include-ignored --skip peers:: $(addsuffix ::,$(EPOLL_SUITES))

.PHONY: test-compressed
test-compressed: reference test-build ## Run the tests of commands and the comparisons with Redis while every value is compressed [ENGINE]
	@export RINGSLOT_TEST_COMPRESSED=yes
	scripts/run-tests.sh --workspace --exclude ringslot-sim --tests -- --include-ignored $(ELSEWHERE) --skip peers:: $(COMPRESSED_TESTS)

# The page for a missing file has links from the root of a server.
.PHONY: test-site
test-site: docs node browser ## Check the links of the site of `make docs`, and ask its search everyday questions
	@scripts/install/peers.sh "$(RINGSLOT_PEERS)" $(LYCHEE)
	"$(RINGSLOT_PEERS)/lychee/bin/lychee" --offline --include-fragments --no-progress --exclude-path 404.html "$(SITE)/book/**/*.html"
	CHROMIUM="$$(command -v chromium)" node tests/clients/site.mjs "$(SITE)/book"

.PHONY: test-peers
test-peers: reference peers python node browser namespaces test-build ## Run only the tests with Valkey, newer versions of Redis, and helm
	@scripts/run-tests.sh --workspace --tests -- --ignored peers::

.PHONY: test-moments
test-moments: reference namespaces test-build ## Cross every event of a node with every background job [CELLS ENGINE]
	@RINGSLOT_CELLS="$(CELLS)" cargo test --workspace --test suites -- --nocapture --ignored moments::every_cell

.PHONY: test-memory
test-memory: compiler peers $(if $(BINARY),,build) ## Repeat every command with large values beside a cache, and compare ordinary clients with Valkey [COMMANDS WAYS HABITS CORES SEED PART JOBS VERBOSE BINARY ENGINE]
	@cargo build --workspace --test suites --bin memory
	RINGSLOT_BIN="$(abspath $(or $(BINARY),$(TARGET)/fast/ringslot))" "$(TARGET)/debug/memory" --commands "$(COMMANDS)" \
	    --ways "$(WAYS)" --habits "$(HABITS)" --cores "$(if $(filter file,$(origin CORES)),1 8,$(CORES))" --seed $(or $(SEED),1) --jobs $(JOBS) \
	    --verbose $(VERBOSE) $(if $(PART),--part $(PART))

.PHONY: test-stops
test-stops: reference test-build ## Stop six nodes under writes in random orders, with snapshots and with an AOF [STOPS SEED ENGINE]
	@export RINGSLOT_STOPS="$(STOPS)" RINGSLOT_SEED="$(or $(SEED),1)"
	cargo test --workspace --test suites -- --nocapture --include-ignored whole_stops::

.PHONY: test-power
test-power: python namespaces $(if $(BINARY),,test-build) ## Cut the power of hosts that run the files of `ringslot init`; needs root and loop devices [CUTS SHAPES SEED BINARY]
	@scripts/install/apt.sh /usr/sbin/mkfs.ext4:e2fsprogs
	unshare --net --mount --pid --kill-child --mount-proc "$(RINGSLOT_PYTHON)" -B tests/deploy/power.py \
	    "$(or $(BINARY),$(TARGET)/debug/ringslot)" $(or $(SEED),1) $(CUTS) $(SHAPES)

.PHONY: test-failovers
test-failovers: reference peers balancer namespaces test-build ## Count lost writes with sync commit and without, and compare failovers with Valkey's [FAILOVERS FAULTS KINDS AT_ONCE SEED BINARY]
	@export RINGSLOT_FAILOVERS="$(FAILOVERS)" RINGSLOT_SEED="$(or $(SEED),1)"
	$(if $(BINARY),export RINGSLOT_BIN="$(abspath $(BINARY))")
ifneq ($(FAILOVERS),0)
	cargo test --workspace --test suites -- --nocapture --include-ignored sync_failovers::
endif
ifneq ($(FAULTS),0)
	cargo build --workspace --test suites --bin failovers
	"$(TARGET)/debug/failovers" --seed "$$RINGSLOT_SEED" --kinds "$(KINDS)" $(if $(FAULTS),--faults $(FAULTS)) \
	    --at-once $(AT_ONCE) --logs "$(TARGET)/failovers"
endif

.PHONY: test-upgrade
test-upgrade: reference test-build $(if $(OLD_BINARY),,released) ## Upgrade a cluster from the last release under writes, and go back [OLD_BINARY ENGINE]
	@export RINGSLOT_OLD_BINARY="$(abspath $(or $(OLD_BINARY),$(TARGET)/released/ringslot))"
	cargo test --workspace --test suites -- --nocapture --ignored rolling_upgrade::

.PHONY: released
released: compiler
	@scripts/build-commit.sh $(RELEASED) "$(TARGET)/released"

.PHONY: release-check
release-check: ## Run all long checks on the program that `make dist` packs; some hours, needs root [STEPS REPEAT]
	@REPEAT="$(REPEAT)" scripts/release-check.sh "$(TARGET)" $(foreach pattern,$(STEPS),'$(pattern)')

.PHONY: soak
soak: compiler python node $(if $(BINARY),,build) ## Run real applications beside snapshots, moves and crashes [SETTING TOGETHER MINUTES MEGABYTES SEED EVENTS BINARY ENGINE]
	@cargo build --workspace --test suites --bin soak
	RINGSLOT_BIN="$(abspath $(or $(BINARY),$(TARGET)/fast/ringslot))" "$(TARGET)/debug/soak" --settings "$(SETTING)" \
	    --side-by-side $(TOGETHER) --minutes $(MINUTES) --megabytes $(MEGABYTES) --seed $(or $(SEED),1) \
	    $(if $(EVENTS),--events "$(EVENTS)")

# It needs root, and some minutes, so CI does not run it. All that it starts is in namespaces and cgroups of its own.
.PHONY: test-packages
test-packages: $(if $(BINARY),,build) ## Run the Debian package, the tarball, the image and the program of `cargo install`; needs root [BINARY PARTS]
	@scripts/install/apt.sh python3:python3 debootstrap:debootstrap systemd-nspawn:systemd-container lintian:lintian \
	    dpkg-shlibdeps:dpkg-dev podman:podman crun:crun /usr/lib/podman/netavark:netavark iptables:iptables \
	    /usr/lib/podman/aardvark-dns:aardvark-dns catatonit:catatonit ip:iproute2 redis-cli:redis-tools
	$(if $(filter compose,$(PARTS)),$(MAKE) --no-print-directory peers PEERS=$(COMPOSE))
	$(if $(filter cargo,$(PARTS)),cargo install --locked --git "file://$(CURDIR)" --root "$(TARGET)/cargo-install" ringslot)
	scripts/install/debian.sh "$(ROOTS)/image" $(DEBIAN)
	scripts/install/debian.sh "$(ROOTS)/machine" $(DEBIAN) systemd,systemd-sysv,dbus,redis-tools,rclone,ca-certificates
	# Root may have no cargo.
	deploy/notices.sh "$(TARGET)/third-party"
	scripts/as-root.sh env NOTICES="$(TARGET)/third-party" \
	    python3 -B tests/deploy/installed.py "$(or $(BINARY),$(TARGET)/fast/ringslot)" "$(ROOTS)" \
	    "$(RINGSLOT_PEERS)/compose/bin/docker-compose" "$(TARGET)/cargo-install/bin/ringslot" $(PARTS)

# All situations take about 25 minutes, so `make test-slow` runs only three.
.PHONY: test-kubernetes
test-kubernetes: kubernetes python namespaces $(if $(BINARY),,build) ## Run the Helm chart under Kubernetes's control plane [SITUATIONS JOBS BINARY OLD_BINARY]
	@export PYTHONPATH=tests/deploy RINGSLOT_RELEASED=$(RELEASED) RINGSLOT_OLD_BINARY="$(abspath $(OLD_BINARY))"
	"$(RINGSLOT_PYTHON)" -B tests/kubernetes/run.py "$(or $(BINARY),$(TARGET)/fast/ringslot)" $(JOBS) $(SITUATIONS)

# It takes about ten minutes, so CI does not run it.
.PHONY: test-kernels
test-kernels: python namespaces $(if $(BINARY),,build) ## Run failovers, a frozen disk and power cuts on Debian's kernels under QEMU [KERNELS SITUATIONS BINARY]
	@scripts/install/apt.sh qemu-system-x86_64:qemu-system-x86 /sbin/mkfs.ext4:e2fsprogs /sbin/mkfs.xfs:xfsprogs strip:binutils
	scripts/install/kernels.sh target/kernels $(KERNELS)
	export PYTHONPATH=tests/deploy
	"$(RINGSLOT_PYTHON)" -B tests/kernels/run.py "$(or $(BINARY),$(TARGET)/fast/ringslot)" target/kernels "$(KERNELS)" $(SITUATIONS)

.PHONY: test-samples
test-samples: compiler ## Read the RDB files of redis/librdb, test/dumps [RINGSLOT_RDB_SAMPLES]
	@if [ ! -d "$(RINGSLOT_RDB_SAMPLES)" ]; then
	    echo "Set RINGSLOT_RDB_SAMPLES to a copy of the folder test/dumps of https://github.com/redis/librdb." >&2
	    exit 1
	fi
	export RINGSLOT_RDB_SAMPLES="$(abspath $(RINGSLOT_RDB_SAMPLES))"
	scripts/run-tests.sh --workspace --exclude ringslot-sim --tests -- --ignored samples::

.PHONY: test-recorded
test-recorded: compiler ## Compare the answers to queries with recorded ones of Redis [RINGSLOT_SEARCH_SAMPLES]
	@if [ ! -d "$(RINGSLOT_SEARCH_SAMPLES)" ]; then
	    echo "Set RINGSLOT_SEARCH_SAMPLES to a folder with text.jsonl.xz, aggregate.jsonl.xz and libraries.txt." >&2
	    exit 1
	fi
	scripts/install/apt.sh xz:xz-utils
	export RINGSLOT_SEARCH_SAMPLES="$(abspath $(RINGSLOT_SEARCH_SAMPLES))"
	scripts/run-tests.sh --workspace --exclude ringslot-sim --tests -- --ignored recorded::

.PHONY: check
check: lint test-build ## What a commit has to pass: format, lints, unit tests
	@RINGSLOT_BUILD_ONLY=yes scripts/run-tests.sh --workspace --exclude ringslot-sim --exclude ringslot-tests --tests --

.PHONY: lint
lint: compiler c++ linters python ## Check format and lints, the licences of dependencies, and the GitHub workflow
	@scripts/lint.sh "$(LINTERS)" "$(RINGSLOT_PYTHON)" "$(RINGSLOT_PEERS)" $(CARGO_DENY) $(ACTIONLINT)

# This downloads RustSec's database, and a new advisory would fail a change that has nothing to do with it. So `make lint` leaves it out.
.PHONY: advisories
advisories: compiler ## Look for dependencies with security advisories
	@deny="$$(scripts/install/linter.sh "$(RINGSLOT_PEERS)" cargo-deny:$(CARGO_DENY))"
	[ -n "$$deny" ] && "$$deny" --locked check advisories

.PHONY: coverage
coverage: CHOSEN := $(if $(PACKAGES),$(addprefix -p ringslot-,$(PACKAGES)) --tests,$(TESTS))
coverage: SERVER := $(if $(PACKAGES)$(CRATE),$(if $(filter tests,$(PACKAGES)),-p ringslot --bin ringslot),--bin ringslot)
coverage: compiler ## List the branches that no test of `make test` reaches [COVER PACKAGES SUITE ONLY ADD ENGINE]
	@scripts/install/apt.sh python3:python3
	ADD=$(ADD) RINGSLOT_BUILD_ONLY=yes scripts/coverage.sh "$(RINGSLOT_PEERS)" "$(COVER)" $(CHOSEN) $(SERVER) -- $(FILTERS)

.PHONY: sim
sim: compiler ## Run the simulator over SEEDS seeds, one, or new ones for hours [SEED SEEDS HOURS PART ONE_IN]
	@scripts/build-fast.sh "$(TARGET)" sim
	"$(TARGET)/fast/sim" $(PART) --one-in $(ONE_IN) \
	    $(if $(SEED),--seed $(SEED),$(if $(HOURS),--hours $(HOURS) --from "$$(date +%s)",--seeds $(SEEDS)))

# `make test-long` runs these, too.
.PHONY: canary
canary: compiler ## Check that the simulator finds the bugs that this plants
	@scripts/run-tests.sh --workspace --test seeds -- canary::

# This build has a directory of its own, because the flag would make cargo build everything else anew.
.PHONY: model
model: compiler ## Check the order between cores, and their sleep, with a model checker of memory orders
	RUSTFLAGS="--cfg loom" CARGO_TARGET_DIR="$(TARGET)/loom" cargo test -p ringslot-cross-core --test model

.PHONY: fuzz
fuzz: cargo-fuzz ## Run the fuzz target of each parser for FUZZ_SECONDS [FUZZ_SECONDS FUZZ_TARGETS SANITIZER]
	@scripts/fuzz.sh $(FUZZ_SECONDS) $(SANITIZER) $(FUZZ_TARGETS)

.PHONY: fuzz-structures
fuzz-structures: cargo-fuzz ## Fuzz each data structure against its model for FUZZ_SECONDS [FUZZ_SECONDS STRUCTURES JOBS SANITIZER]
	@scripts/fuzz-structures.sh "$(TARGET)" $(FUZZ_SECONDS) $(SANITIZER) $(JOBS) $(STRUCTURES)

.PHONY: cargo-fuzz
cargo-fuzz: compiler c++
	@if ! cargo fuzz --version >/dev/null 2>&1; then
	    echo "==> installing with cargo: $(CARGO_FUZZ)"
	    cargo install --locked --root "$(TOOLS)" $(CARGO_FUZZ)
	fi

# Miri runs what is pure: the keyspace's tables, records and memory, the rings between cores, the stand-in of a core, and the buffers that the
# kernel reads and writes, with a test in the kernel's place. It has no io_uring, no sockets and no C code: what is left
# of `unsafe` are the calls of Lua (crates/core/script) and of AWS-LC (crates/protocols/tls), the vector loops of crates/values/datatypes, single
# system calls (crates/program/runtime) and the hand-over to mimalloc.
.PHONY: miri
miri: compiler ## Look for undefined behaviour in unsafe code; half an hour
	@scripts/install/miri.sh
	export CARGO_TARGET_DIR="$(TARGET)/miri" MIRIFLAGS="-Zmiri-permissive-provenance"
	cargo +nightly miri test -p ringslot-keyspace --lib
	cargo +nightly miri test -p ringslot-runtime --lib -- spsc:: mesh:: data::buffers:: data::outgoing:: data::relief::

.PHONY: bench
bench: compiler redis $(if $(filter vectors search,$(BENCH_ARGS)),bench-python)
bench: ## Compare throughput, latency, CPU time and memory with every installed Redis and Valkey; `make peers` adds the newest [BENCH_ARGS]
	cargo build --release --locked --bin ringslot
	export RINGSLOT_BIN="$(TARGET)/release/ringslot"
	$(if $(BENCH_ARGS),benches/run $(BENCH_ARGS),benches/run clients && benches/run shipped --only-replicated --cores 0 \
	    && benches/run data-sets && benches/run shapes && benches/run compression-commands)

.PHONY: bench-all
bench-all: bench node bench-python ## Add CPU time under 30 loads, jobs, cores, further types, compression and the mirror; over an hour, and downloads a model
	export RINGSLOT_BIN="$(TARGET)/release/ringslot"
	for measurement in compare jobs many-cores waking busiest-thread further-types vectors search growth compression compression-misses mirror; do
	    benches/run $$measurement
	done

.PHONY: bench-python
bench-python:
	@folder="$$(scripts/install/interpreter.sh "$(RINGSLOT_PEERS)" $(PINNED_PYTHON) python3:python3)"
	scripts/install/python.sh "$$folder/python3" "$(abspath target/bench-python)" $(BENCH_PACKAGES)

.PHONY: bench-cores
bench-cores: ## Measure throughput and latency by the number of cores; for a large machine [BENCH_ARGS]
	@$(MAKE) --no-print-directory bench BENCH_ARGS="scaling $(BENCH_ARGS)"

# Lua, AWS-LC, mimalloc and zstd are C.
.PHONY: compiler
compiler:
	@if ! command -v cargo >/dev/null; then
	    echo "Ringslot is built with Rust: install a toolchain as https://rustup.rs tells, then try again." >&2
	    exit 1
	fi
	scripts/install/apt.sh cc:build-essential

# The fuzzer's runtime needs it.
.PHONY: c++
c++:
	@scripts/install/apt.sh c++:build-essential

.PHONY: reference
reference:
ifndef RINGSLOT_REFERENCE
	@scripts/install/peers.sh "$(RINGSLOT_PEERS)" $(REFERENCE)
endif

# What the benchmarks need of Redis.
.PHONY: redis
redis:
	@scripts/install/redis.sh "$(TOOLS)/bin"

.PHONY: prometheus
prometheus:
	@scripts/install/prometheus.sh "$(TOOLS)/bin"

.PHONY: peers
peers:
	@scripts/install/peers.sh "$(RINGSLOT_PEERS)" $(PEERS)

.PHONY: s3
s3:
	@scripts/install/peers.sh "$(RINGSLOT_PEERS)" $(S3)

.PHONY: kubernetes
kubernetes:
	@scripts/install/peers.sh "$(RINGSLOT_PEERS)" $(KUBERNETES)
	scripts/install/apt.sh openssl:openssl git:git

.PHONY: python python-search linters
python: ENVIRONMENT := "$(PYTHON)" $(PYTHON_PACKAGES)
python-search: ENVIRONMENT := "$(SEARCH_PYTHON)" $(SEARCH_PACKAGES)
linters: ENVIRONMENT := "$(LINTERS)" $(PYTHON_LINTERS)
python python-search linters:
	@folder="$$(scripts/install/interpreter.sh "$(RINGSLOT_PEERS)" $(PINNED_PYTHON) python3:python3)"
	scripts/install/python.sh "$$folder/python3" $(ENVIRONMENT)

.PHONY: node
node:
	@folder="$$(scripts/install/interpreter.sh "$(RINGSLOT_PEERS)" $(PINNED_NODE) node:nodejs npm:npm)"
	mkdir -p "$(TOOLS)/bin"
	[ "$$folder/node" -ef "$(TOOLS)/bin/node" ] || ln -sf "$$folder/node" "$(TOOLS)/bin"
	PATH="$$folder:$$PATH" scripts/install/node.sh "$(NODE)" $(NODE_PACKAGES)

# The tests that make network namespaces need no administrator, but a system that allows user namespaces.
.PHONY: namespaces
namespaces:
	@scripts/install/apt.sh ip:iproute2 /usr/sbin/iptables:iptables unshare:util-linux nsenter:util-linux

.PHONY: balancer
balancer:
	@scripts/install/apt.sh /usr/sbin/haproxy:haproxy

.PHONY: browser
browser:
	@scripts/install/apt.sh chromium:chromium

.PHONY: clean
clean: ## Remove all that was built and installed here; not the local cluster's data
	@if [ -d "$(ROOTS)" ]; then
	    scripts/as-root.sh rm -rf --one-file-system "$(ROOTS)"
	fi
	cargo clean
	rm -rf target

# Two commands need nothing but a Rust toolchain: `make cluster` and `make test` install what else is
# missing (with sudo where that is needed) and say what they install. `make help` lists the rest.
# The longer recipes are in scripts/, and run in this folder.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.ONESHELL:
.DEFAULT_GOAL := help

# The one place for versions of what is installed from outside of Cargo.lock.
PYTHON_PACKAGES := redis==7.4.1 rq==3.1.0 celery[redis]==5.7.0
NODE_PACKAGES := ioredis@5.11.1 bullmq@6.7.12 redlock@4.2.0 socket.io@4.8.4 socket.io-client@4.8.4 \
    @socket.io/redis-adapter@8.3.0 playwright-core@1.64.1
PYTHON_LINTERS := ruff==0.17.7 mypy==2.4.1
# The programs of `make test-peers`: the name by which the tests know one, and its package in conda-forge.
PEERS := valkey:valkey-server=9.1 redis_8:redis-server=8.8 redis_7:redis-server=7.2 helm:kubernetes-helm=4.2
# For `make test-packages`: the release of Debian in its machines and its image, and the package of conda-forge with Compose.
DEBIAN := bookworm
COMPOSE := compose:docker-compose
CARGO_FUZZ := cargo-fuzz@0.13.2

# The local cluster: primaries, replicas of each, the first port, data cores of each node, the nodes' directory.
NODES ?= 3
REPLICAS ?= 0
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
# `make soak` and `make test-packages` run that program, too.
DIST ?= target/dist
BINARY ?=
# The parts of `make test-packages`.
PARTS ?= lintian service cluster image compose
# A part of `make test`: the tests of a folder in crates/, or of files in tests/tests/. ONLY keeps the tests of the crate
# that have this text in their names, or those of the suite whose names begin with it.
CRATE ?=
SUITE ?=
ONLY ?=
# With ENGINE=epoll, the servers of the suites run with `io-engine epoll`, under a seccomp filter that refuses io_uring.
ENGINE ?=
# The suites that `make test-epoll` runs that way: those of clients, clusters and resources.
EPOLL_SUITES := clients half_closed listening cluster resources
# Open files that the largest test needs.
TEST_FILES := 10500
# How long each fuzz target runs.
FUZZ_SECONDS ?= 60
# Which runs of the simulator: one seed, or how many, or for how many hours.
SEED ?=
SEEDS ?= 1000
HOURS ?=
# How many failovers `make test-failovers` forces, with sync commit and again without.
FAILOVERS ?= 100
# `make test-moments` runs only the cells that have this text in their names, or one of several with `;` between them.
CELLS ?=
# How often `make test-stops` stops a cluster, with snapshots alone and again with an AOF.
STOPS ?= 20
# `make soak`: its settings, whether they run at the same time, the minutes of each, the size of the data, and the only
# events that are to happen.
SETTING ?= standalone cluster sync
TOGETHER ?= no
MINUTES ?= 10
MEGABYTES ?= 300
EVENTS ?=
# The arguments of benches/run for `make bench`, in place of `compare`. For `make bench-cores`, more arguments.
BENCH_ARGS ?=

TARGET := $(abspath $(or $(CARGO_TARGET_DIR),target))
TOOLS := $(abspath target/tools)
PYTHON := $(abspath target/python)
LINTERS := $(abspath target/linters)
NODE := $(abspath target/node)
ROOTS := $(abspath target/packages)
FUZZ_TARGETS := $(notdir $(basename $(wildcard tests/fuzz/fuzz_targets/*.rs)))
EXAMPLES := $(filter-out connection,$(sort $(notdir $(basename $(wildcard examples/python/*.py)))))

# Tools that this file installs are found first.
export PATH := $(TOOLS)/bin:$(PATH)
export RINGSLOT_PYTHON := $(PYTHON)/bin/python
export RINGSLOT_NODE_MODULES := $(NODE)/node_modules
export RINGSLOT_PEERS := $(abspath target/peers)
ifdef ENGINE
export RINGSLOT_TEST_ENGINE := $(ENGINE)
endif

.PHONY: help
help: ## List the targets
	@echo "Targets (variables in brackets):"
	sed -nE 's/^([a-z-]+):.*## (.*)/  \1\t\2/p' Makefile | expand -t 16

.PHONY: cluster
cluster: build ## Start a local cluster in the foreground [NODES REPLICAS PORT CORES DIR LOAD ADMIN_PORT]
	@exec "$(TARGET)/fast/ringslot" cluster --nodes $(NODES) --replicas $(REPLICAS) --port $(PORT) --cores $(CORES) \
	    --dir "$(DIR)" $(if $(filter-out no,$(LOAD)),--load) $(if $(ADMIN_PORT),--admin-port $(ADMIN_PORT))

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
	cargo build --profile fast --bin ringslot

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

# The server is built together with tests. Alone, it would get other features of some dependencies, and a second build.
.PHONY: test
test: $(if $(CRATE),,$(if $(filter console,$(or $(SUITE),console)),browser))
test: $(if $(CRATE),,$(if $(filter admin_port deploy,$(or $(SUITE),deploy)),prometheus))
test: compiler redis $(if $(CRATE),,python node namespaces) $(if $(CRATE)$(SUITE)$(ONLY),,model) ## Run every test, or some [CRATE SUITE ONLY ENGINE]
ifdef CRATE
	@scripts/run-tests.sh --manifest-path $(firstword $(wildcard crates/testing/$(CRATE)) crates/$(CRATE))/Cargo.toml --tests -- $(ONLY)
else
	@files="$$(ulimit -Hn)"
	if [ "$$files" != unlimited ] && [ "$$files" -lt $(TEST_FILES) ]; then
	    echo "The tests open $(TEST_FILES) files, and $$files are allowed: raise the hard limit (ulimit -Hn)." >&2
	    exit 1
	fi
	tests="--workspace $(if $(SUITE),--test suites,--tests)"
	cargo build $$tests --bin ringslot
	# What would stop every node is better told once.
	"$(TARGET)/debug/ringslot" doctor --cores 2
	scripts/run-tests.sh $$tests -- $(if $(SUITE),$(addsuffix ::$(ONLY),$(SUITE)),$(ONLY))
endif

.PHONY: test-epoll
test-epoll: ## Run the suites of clients, clusters and resources with epoll, where io_uring is refused
	@$(MAKE) --no-print-directory test ENGINE=epoll SUITE="$(EPOLL_SUITES)"

# These tests mostly wait for elections and reconnections, so plain cargo runs many at a time, too.
.PHONY: test-peers
test-peers: compiler redis peers ## Run the tests with Valkey, newer versions of Redis, and helm; needs micromamba
	@cargo build --workspace --tests --bin ringslot
	export RUST_TEST_THREADS="$${RUST_TEST_THREADS:-$$((4 * $$(nproc)))}"
	export NEXTEST_TEST_THREADS="$${NEXTEST_TEST_THREADS:-$$RUST_TEST_THREADS}"
	scripts/run-tests.sh --workspace --tests -- --ignored peers::

.PHONY: test-moments
test-moments: compiler redis namespaces ## Cross every event of a node with every background job [CELLS ENGINE]
	@cargo build --workspace --test suites --bin ringslot
	RINGSLOT_CELLS="$(CELLS)" cargo test --workspace --test suites -- --nocapture --ignored moments::

.PHONY: test-stops
test-stops: compiler redis ## Stop six nodes under writes in random orders, with snapshots and with an AOF [STOPS SEED ENGINE]
	@cargo build --workspace --test suites --bin ringslot
	export RINGSLOT_STOPS="$(STOPS)" RINGSLOT_SEED="$(or $(SEED),1)"
	cargo test --workspace --test suites -- --nocapture whole_stops::

.PHONY: test-failovers
test-failovers: compiler redis namespaces ## Count lost writes in many failovers, with sync commit and without [FAILOVERS SEED]
	@cargo build --workspace --test suites --bin ringslot
	export RINGSLOT_FAILOVERS="$(FAILOVERS)" RINGSLOT_SEED="$(or $(SEED),1)"
	cargo test --workspace --test suites -- --nocapture sync_failovers::

.PHONY: soak
soak: compiler python node $(if $(BINARY),,build) ## Run real applications beside snapshots, moves and crashes [SETTING TOGETHER MINUTES MEGABYTES SEED EVENTS BINARY ENGINE]
	@cargo build --workspace --test suites --bin soak
	RINGSLOT_BIN="$(abspath $(or $(BINARY),$(TARGET)/fast/ringslot))" "$(TARGET)/debug/soak" --settings "$(SETTING)" \
	    --side-by-side $(TOGETHER) --minutes $(MINUTES) --megabytes $(MEGABYTES) --seed $(or $(SEED),1) \
	    $(if $(EVENTS),--events "$(EVENTS)")

# It needs root, and some minutes, so CI does not run it. All that it starts is in namespaces and cgroups of its own.
.PHONY: test-packages
test-packages: $(if $(BINARY),,build) ## Run the Debian package under systemd, and the image under Podman; needs root [BINARY PARTS]
	@scripts/install/apt.sh python3:python3 debootstrap:debootstrap systemd-nspawn:systemd-container lintian:lintian \
	    dpkg-shlibdeps:dpkg-dev podman:podman crun:crun /usr/lib/podman/netavark:netavark iptables:iptables \
	    /usr/lib/podman/aardvark-dns:aardvark-dns catatonit:catatonit ip:iproute2 redis-cli:redis-tools
	$(if $(filter compose,$(PARTS)),$(MAKE) --no-print-directory peers PEERS=$(COMPOSE))
	scripts/install/debian.sh "$(ROOTS)/image" $(DEBIAN)
	scripts/install/debian.sh "$(ROOTS)/machine" $(DEBIAN) systemd,systemd-sysv,dbus,redis-tools
	$$([ "$$(id -u)" = 0 ] || echo sudo) python3 -B tests/deploy/installed.py "$(or $(BINARY),$(TARGET)/fast/ringslot)" "$(ROOTS)" \
	    "$(RINGSLOT_PEERS)/compose/bin/docker-compose" $(PARTS)

.PHONY: test-samples
test-samples: compiler ## Read the RDB files of redis/librdb, test/dumps [RINGSLOT_RDB_SAMPLES]
	@if [ ! -d "$(RINGSLOT_RDB_SAMPLES)" ]; then
	    echo "Set RINGSLOT_RDB_SAMPLES to a copy of the folder test/dumps of https://github.com/redis/librdb." >&2
	    exit 1
	fi
	export RINGSLOT_RDB_SAMPLES="$(abspath $(RINGSLOT_RDB_SAMPLES))"
	scripts/run-tests.sh --workspace --tests -- --ignored samples::

.PHONY: check
check: lint redis ## What a commit has to pass: format, lints, unit tests
	@scripts/run-tests.sh --workspace --exclude ringslot-tests --tests

.PHONY: lint
lint: compiler linters python ## Check format and lints, of Rust and of Python
	@scripts/lint.sh "$(LINTERS)" "$(RINGSLOT_PYTHON)"

.PHONY: linters
linters:
	@scripts/install/python.sh "$(LINTERS)" $(PYTHON_LINTERS)

.PHONY: sim
sim: compiler ## Run the simulator over SEEDS seeds, one, or new ones for hours [SEED SEEDS HOURS]
	cargo run --profile fast -p ringslot-sim --bin sim -- \
	    $(if $(SEED),--seed $(SEED),$(if $(HOURS),--hours $(HOURS) --from "$$(date +%s)",--seeds $(SEEDS)))

# `make test` runs these, too.
.PHONY: canary
canary: compiler ## Check that the simulator finds the bugs that this plants
	@scripts/run-tests.sh --workspace --test seeds -- canary::

# This build has a directory of its own, because the flag would make cargo build everything else anew.
.PHONY: model
model: compiler ## Check the order between cores, and their sleep, with a model checker of memory orders
	RUSTFLAGS="--cfg loom" CARGO_TARGET_DIR="$(TARGET)/loom" cargo test -p ringslot-cross-core --test model

.PHONY: fuzz
fuzz: compiler ## Run each fuzz target for FUZZ_SECONDS [FUZZ_SECONDS FUZZ_TARGETS]
	@if ! cargo fuzz --version >/dev/null 2>&1; then
	    echo "==> installing with cargo: $(CARGO_FUZZ)"
	    cargo install --locked --root "$(TOOLS)" $(CARGO_FUZZ)
	fi
	scripts/fuzz.sh $(FUZZ_SECONDS) $(FUZZ_TARGETS)

# Miri runs what is pure: the keyspace's tables, records and memory, the rings between cores, and the buffers that the
# kernel reads and writes, with a test in the kernel's place. It has no io_uring, no sockets and no C code: what is left
# of `unsafe` are the calls of Lua (crates/script) and of AWS-LC (crates/tls), the vector loops of crates/datatypes, single
# system calls (crates/runtime) and the hand-over to mimalloc.
.PHONY: miri
miri: compiler ## Look for undefined behaviour in unsafe code; some minutes
	@scripts/install/miri.sh
	export CARGO_TARGET_DIR="$(TARGET)/miri" MIRIFLAGS="-Zmiri-permissive-provenance"
	cargo +nightly miri test -p ringslot-keyspace --lib
	cargo +nightly miri test -p ringslot-runtime --lib -- spsc:: data::buffers:: data::outgoing::

.PHONY: bench
bench: compiler redis ## Compare with every Redis and Valkey that is installed; `make peers` adds the newest [BENCH_ARGS]
	cargo build --release --bin ringslot
	RINGSLOT_BIN="$(TARGET)/release/ringslot" benches/run $(or $(BENCH_ARGS),compare)

.PHONY: bench-cores
bench-cores: ## Measure throughput and latency by the number of cores; for a large machine [BENCH_ARGS]
	@$(MAKE) --no-print-directory bench BENCH_ARGS="scaling $(BENCH_ARGS)"

# glommio's build script calls a C compiler and git; the fuzzer's runtime is C++.
.PHONY: compiler
compiler:
	@if ! command -v cargo >/dev/null; then
	    echo "Ringslot is built with Rust: install a toolchain as https://rustup.rs tells, then try again." >&2
	    exit 1
	fi
	scripts/install/apt.sh cc:build-essential c++:build-essential git:git

.PHONY: redis
redis:
	@scripts/install/redis.sh "$(TOOLS)/bin"

.PHONY: prometheus
prometheus:
	@scripts/install/prometheus.sh "$(TOOLS)/bin"

.PHONY: peers
peers:
	@scripts/install/peers.sh "$(RINGSLOT_PEERS)" $(PEERS)

.PHONY: python
python:
	@scripts/install/python.sh "$(PYTHON)" $(PYTHON_PACKAGES)

.PHONY: node
node:
	@scripts/install/node.sh "$(NODE)" $(NODE_PACKAGES)

# The tests that make network namespaces need no administrator, but a system that allows user namespaces.
.PHONY: namespaces
namespaces:
	@scripts/install/apt.sh ip:iproute2 unshare:util-linux nsenter:util-linux

.PHONY: browser
browser:
	@scripts/install/apt.sh chromium:chromium

.PHONY: clean
clean: ## Remove all that was built and installed here; not the local cluster's data
	@if [ -d "$(ROOTS)" ]; then
	    $$([ "$$(id -u)" = 0 ] || echo sudo) rm -rf --one-file-system "$(ROOTS)"
	fi
	cargo clean
	rm -rf target

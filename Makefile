# Two commands need nothing but a Rust toolchain: `make cluster` and `make test` install what else is
# missing (with sudo where that is needed) and say what they install. `make help` lists the rest.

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
# The arguments of benches/run for `make bench`, in place of --compare. For `make bench-cores`, more arguments.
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

# Installs the Debian packages of those commands (command:package ...) that are missing.
define install_missing
	packages=""
	for need in $(1); do
	    command -v "$${need%%:*}" >/dev/null || packages+=" $${need##*:}"
	done
	if [ -n "$$packages" ]; then
	    if ! command -v apt-get >/dev/null; then
	        echo "Please install these (there is no apt-get here to do it):$$packages" >&2
	        exit 1
	    fi
	    sudo=""
	    [ "$$(id -u)" = 0 ] || sudo=sudo
	    if [ -n "$$sudo" ] && ! command -v sudo >/dev/null; then
	        echo "Please have an administrator install these (apt-get install):$$packages" >&2
	        exit 1
	    fi
	    echo "==> installing with apt:$$packages"
	    $$sudo apt-get update -q
	    DEBIAN_FRONTEND=noninteractive $$sudo apt-get install -q -y --no-install-recommends $$packages
	fi
endef

# Makes a Python environment in the directory $(1) with the packages $(2), unless it is there.
define install_python
	if [ "$$(cat "$(1)/installed" 2>/dev/null || true)" != "$(2)" ]; then
	    if ! python3 -c 'import venv, ensurepip' 2>/dev/null; then
	        $(call install_missing,no-such-command:python3-venv)
	    fi
	    echo "==> installing with pip into $(1): $(2)"
	    python3 -m venv --clear "$(1)"
	    "$(1)/bin/python" -m pip install -q $(2)
	    echo "$(2)" >"$(1)/installed"
	fi
endef

# Runs the tests that the arguments of cargo $(1) choose, with the arguments $(2) for the tests themselves. cargo-nextest runs
# those of all packages side by side (.config/nextest.toml), and plain cargo one package after the other.
define run_tests
	if cargo nextest --version >/dev/null 2>&1; then
	    NEXTEST_TEST_THREADS="$${NEXTEST_TEST_THREADS:-$$((3 * $$(nproc)))}" cargo nextest run $(1) -- $(2)
	else
	    RUST_TEST_THREADS="$${RUST_TEST_THREADS:-$$((3 * $$(nproc)))}" cargo test --no-fail-fast $(1) -- $(2)
	fi
endef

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
	    dir="$$(mktemp -d)"
	    touch "$$dir/log"
	    "$(TARGET)/fast/ringslot" cluster --port $(PORT) --admin-port 0 --dir "$$dir" >>"$$dir/log" 2>&1 &
	    cluster=$$!
	    trap 'kill $$cluster 2>/dev/null || true; wait; rm -rf "$$dir"' EXIT
	    until grep -q "The cluster is up" "$$dir/log"; do
	        if ! kill -0 $$cluster 2>/dev/null; then
	            cat "$$dir/log" >&2
	            exit 1
	        fi
	        sleep 0.1
	    done
	fi
	RINGSLOT_ADDRESS="$(or $(ADDRESS),127.0.0.1:$(PORT))" "$${run[@]}"

.PHONY: build
build: compiler ## Build the server with the quick optimised profile
	cargo build --profile fast --bin ringslot

# Only the copying needs rights: the build belongs to the user. `sudo make install`, where root has no Rust, installs what
# was built before.
.PHONY: install
install: ## Build the server with link-time optimisation and install it [PREFIX DESTDIR]
	@binary="$(TARGET)/release/ringslot" directory="$(DESTDIR)$(PREFIX)/bin"
	if command -v cargo >/dev/null || [ ! -x "$$binary" ]; then
	    $(MAKE) --no-print-directory compiler
	    cargo build --release --locked --bin ringslot
	fi
	existing="$$directory"
	until [ -e "$$existing" ]; do existing="$$(dirname "$$existing")"; done
	sudo=""
	if [ ! -w "$$existing" ]; then
	    sudo=sudo
	    if ! command -v sudo >/dev/null; then
	        echo "You may not write to $$existing. Choose another place: make install PREFIX=~/.local" >&2
	        exit 1
	    fi
	fi
	$$sudo install -D -m 755 "$$binary" "$$directory/ringslot"
	echo "==> installed $$directory/ringslot"

.PHONY: dist
dist: $(if $(BINARY),,pgo) ## Make a tarball and a Debian package [DIST BINARY]
	@deploy/dist.sh "$(or $(BINARY),$(TARGET)/pgo/ringslot)" "$(DIST)"

.PHONY: pgo
pgo: compiler ## Build the server with profile-guided optimisation: target/pgo/ringslot [LLVM_PROFDATA]
	@$(call install_missing,python3:python3 redis-benchmark:redis-tools openssl:openssl)
	deploy/pgo.sh

# The server is built together with tests. Alone, it would get other features of some dependencies, and a second build.
.PHONY: test
test: $(if $(CRATE),,$(if $(filter console,$(or $(SUITE),console)),browser))
test: $(if $(CRATE),,$(if $(filter admin_port deploy,$(or $(SUITE),deploy)),prometheus))
test: compiler redis $(if $(CRATE),,python node namespaces) $(if $(CRATE)$(SUITE)$(ONLY),,model) ## Run every test, or some [CRATE SUITE ONLY ENGINE]
ifdef CRATE
	@$(call run_tests,--manifest-path crates/$(CRATE)/Cargo.toml --tests,$(ONLY))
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
	$(call run_tests,$$tests,$(if $(SUITE),$(addsuffix ::$(ONLY),$(SUITE)),$(ONLY)))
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
	$(call run_tests,--workspace --tests,--ignored peers::)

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
	@$(call install_missing,python3:python3 debootstrap:debootstrap systemd-nspawn:systemd-container lintian:lintian \
	    dpkg-shlibdeps:dpkg-dev podman:podman crun:crun /usr/lib/podman/netavark:netavark iptables:iptables \
	    /usr/lib/podman/aardvark-dns:aardvark-dns catatonit:catatonit ip:iproute2 redis-cli:redis-tools)
	$(if $(filter compose,$(PARTS)),$(MAKE) --no-print-directory peers PEERS=$(COMPOSE))
	sudo=""
	[ "$$(id -u)" = 0 ] || sudo=sudo
	mkdir -p "$(ROOTS)"
	for root in image: machine:systemd,systemd-sysv,dbus,redis-tools; do
	    folder="$(ROOTS)/$${root%%:*}" more="$${root#*:}"
	    if [ "$$(cat "$$folder.installed" 2>/dev/null || true)" != "$(DEBIAN) $$more" ]; then
	        echo "==> installing with debootstrap into $$folder: $(DEBIAN) $$more"
	        $$sudo rm -rf --one-file-system "$$folder"
	        $$sudo unshare --mount debootstrap --variant=minbase $${more:+--include=$$more} $(DEBIAN) "$$folder" >"$$folder.log" ||
	            { tail "$$folder.log" >&2; exit 1; }
	        echo "$(DEBIAN) $$more" >"$$folder.installed"
	    fi
	done
	$$sudo python3 -B tests/deploy/installed.py "$(or $(BINARY),$(TARGET)/fast/ringslot)" "$(ROOTS)" \
	    "$(RINGSLOT_PEERS)/compose/bin/docker-compose" $(PARTS)

.PHONY: test-samples
test-samples: compiler ## Read the RDB files of redis/librdb, test/dumps [RINGSLOT_RDB_SAMPLES]
	@if [ ! -d "$(RINGSLOT_RDB_SAMPLES)" ]; then
	    echo "Set RINGSLOT_RDB_SAMPLES to a copy of the folder test/dumps of https://github.com/redis/librdb." >&2
	    exit 1
	fi
	export RINGSLOT_RDB_SAMPLES="$(abspath $(RINGSLOT_RDB_SAMPLES))"
	$(call run_tests,--workspace --tests,--ignored samples::)

.PHONY: check
check: lint redis ## What a commit has to pass: format, lints, unit tests
	@$(call run_tests,--workspace --exclude ringslot-tests --tests)

.PHONY: lint
lint: compiler linters python ## Check format and lints, of Rust and of Python
	@for part in fmt clippy; do
	    if ! cargo $$part --version >/dev/null 2>&1; then
	        echo "==> installing with rustup: $$part"
	        rustup component add "$${part/fmt/rustfmt}"
	    fi
	done
	cargo fmt --all --check
	cargo clippy --workspace --all-targets --features ringslot-fuzz/targets -- -D warnings
	"$(LINTERS)/bin/ruff" check --no-cache
	"$(LINTERS)/bin/mypy" --cache-dir="$(LINTERS)/mypy" --strict benches/*.py
	for program in benches/run benches/failover benches/start; do
	    MYPYPATH=benches "$(LINTERS)/bin/mypy" --cache-dir="$(LINTERS)/mypy" --check-untyped-defs "$$program"
	done
	# The types of redis-py are in the environment that runs the examples.
	"$(LINTERS)/bin/mypy" --cache-dir="$(LINTERS)/mypy" --python-executable="$(RINGSLOT_PYTHON)" --disallow-untyped-defs \
	    examples/python tests/deploy
	# Celery comes without types.
	"$(LINTERS)/bin/mypy" --cache-dir="$(LINTERS)/mypy" --python-executable="$(RINGSLOT_PYTHON)" --disallow-untyped-defs \
	    --ignore-missing-imports tests/clients/soak

.PHONY: linters
linters:
	@$(call install_missing,python3:python3)
	$(call install_python,$(LINTERS),$(PYTHON_LINTERS))

.PHONY: sim
sim: compiler ## Run the simulator over SEEDS seeds, one, or new ones for hours [SEED SEEDS HOURS]
	cargo run --profile fast -p ringslot-sim --bin sim -- \
	    $(if $(SEED),--seed $(SEED),$(if $(HOURS),--hours $(HOURS) --from "$$(date +%s)",--seeds $(SEEDS)))

# `make test` runs these, too.
.PHONY: canary
canary: compiler ## Check that the simulator finds the bugs that this plants
	@$(call run_tests,--workspace --test seeds,canary::)

# This build has a directory of its own, because the flag would make cargo build everything else anew.
.PHONY: model
model: compiler ## Check the order between cores, and their sleep, with a model checker of memory orders
	RUSTFLAGS="--cfg loom" CARGO_TARGET_DIR="$(TARGET)/loom" cargo test -p ringslot-order -p ringslot-baton --test model

.PHONY: fuzz
fuzz: compiler ## Run each fuzz target for FUZZ_SECONDS [FUZZ_SECONDS FUZZ_TARGETS]
	@if ! cargo fuzz --version >/dev/null 2>&1; then
	    echo "==> installing with cargo: $(CARGO_FUZZ)"
	    cargo install --locked --root "$(TOOLS)" $(CARGO_FUZZ)
	fi
	for target in $(FUZZ_TARGETS); do
	    echo "==> $$target for $(FUZZ_SECONDS) seconds"
	    mkdir -p "tests/fuzz/corpus/$$target"
	    # Without a sanitizer it is four times faster. The targets `script` and `confined` do reach unsafe code, and Lua.
	    # Link-time optimisation would drop the symbols by which libFuzzer sees the coverage.
	    RUSTC_BOOTSTRAP=1 CARGO_PROFILE_RELEASE_LTO=off \
	        cargo fuzz run --fuzz-dir tests/fuzz --features fuzzer -s none "$$target" \
	        "tests/fuzz/corpus/$$target" "tests/fuzz/seeds/$$target" -- -max_total_time=$(FUZZ_SECONDS)
	done

# Miri runs what is pure: the keyspace's tables, records and memory, the rings between cores, and the buffers that the
# kernel reads and writes, with a test in the kernel's place. It has no io_uring, no sockets and no C code: what is left
# of `unsafe` are the calls of Lua (crates/script) and of AWS-LC (crates/tls), the vector loops of crates/datatypes, single
# system calls (crates/runtime) and the hand-over to mimalloc.
.PHONY: miri
miri: compiler ## Look for undefined behaviour in unsafe code; some minutes
	@if ! cargo +nightly --version >/dev/null 2>&1; then
	    echo "Miri needs a nightly toolchain: rustup toolchain install nightly --profile minimal" >&2
	    exit 1
	fi
	if ! cargo +nightly miri --version >/dev/null 2>&1; then
	    echo "==> installing with rustup: miri and rust-src, for the nightly toolchain"
	    rustup component add --toolchain nightly miri rust-src
	fi
	export CARGO_TARGET_DIR="$(TARGET)/miri" MIRIFLAGS="-Zmiri-permissive-provenance"
	cargo +nightly miri test -p ringslot-keyspace --lib
	cargo +nightly miri test -p ringslot-runtime --lib -- spsc:: data::buffers:: data::outgoing::

.PHONY: bench
bench: compiler redis ## Compare with every Redis and Valkey that is installed; `make peers` adds the newest [BENCH_ARGS]
	cargo build --release --bin ringslot
	RINGSLOT_BIN="$(TARGET)/release/ringslot" benches/run $(or $(BENCH_ARGS),--compare)

.PHONY: bench-cores
bench-cores: ## Measure throughput and latency by the number of cores; for a large machine [BENCH_ARGS]
	@$(MAKE) --no-print-directory bench BENCH_ARGS="--scaling $(BENCH_ARGS)"

# glommio's build script calls a C compiler and git; the fuzzer's runtime is C++.
.PHONY: compiler
compiler:
	@if ! command -v cargo >/dev/null; then
	    echo "Ringslot is built with Rust: install a toolchain as https://rustup.rs tells, then try again." >&2
	    exit 1
	fi
	$(call install_missing,cc:build-essential c++:build-essential git:git)

# Debian keeps the server's program in redis-tools, under the name redis-check-rdb: it is what it is
# called. So tests get their yardstick without the package that would start a service on port 6379 now
# and at every boot.
.PHONY: redis
redis:
	@$(call install_missing,redis-cli:redis-tools redis-benchmark:redis-tools)
	if ! command -v redis-server >/dev/null; then
	    mkdir -p "$(TOOLS)/bin"
	    ln -sf "$$(command -v redis-check-rdb)" "$(TOOLS)/bin/redis-server"
	    if ! redis-server -v; then
	        rm "$(TOOLS)/bin/redis-server"
	        echo "Please install redis-server 7: this system's redis-tools does not hold it." >&2
	        exit 1
	    fi
	fi
	# An older server differs in hundreds of replies, which would look like faults of Ringslot.
	version="$$("$${RINGSLOT_REFERENCE:-redis-server}" -v | sed -nE 's/.* v=([0-9]+)\..*/\1/p')"
	if [ "$${version:-0}" -lt 7 ]; then
	    echo "Redis 7 is needed to compare with, and redis-server is version $${version:-unknown}." >&2
	    echo "Set RINGSLOT_REFERENCE to the program of a newer one." >&2
	    exit 1
	fi

# To install Debian's Prometheus would start a service, too. So its two programs are only taken out of the package.
.PHONY: prometheus
prometheus:
	@if command -v prometheus >/dev/null && command -v promtool >/dev/null; then
	    exit 0
	fi
	if ! command -v apt-get >/dev/null; then
	    echo "Please install prometheus and promtool (there is no apt-get here to do it)." >&2
	    exit 1
	fi
	if ! apt-get download --print-uris prometheus >/dev/null 2>&1; then
	    $$([ "$$(id -u)" = 0 ] || echo sudo) apt-get update -q
	fi
	echo "==> unpacking with apt into $(TOOLS): prometheus"
	stage="$$(mktemp -d)"
	trap 'rm -rf "$$stage"' EXIT
	cd "$$stage"
	unpack() { apt-get download -q "$$1" && dpkg-deb --extract "$$1"_*.deb .; }
	unpack prometheus || { echo "If the list of packages is old, run apt-get update and try again." >&2; exit 1; }
	# Newer releases of Debian have it in a package of its own.
	[ -e usr/bin/promtool ] || unpack promtool
	install -D -t "$(TOOLS)/bin" usr/bin/prometheus usr/bin/promtool

.PHONY: peers
peers:
	@for peer in $(PEERS); do
	    folder="$(RINGSLOT_PEERS)/$${peer%%:*}" package="$${peer#*:}"
	    if [ "$$(cat "$$folder/installed" 2>/dev/null || true)" = "$$package" ]; then
	        continue
	    fi
	    if ! command -v micromamba >/dev/null; then
	        echo "These tests need $$package from conda-forge, and micromamba to install it." >&2
	        echo "Install micromamba, a single program that needs no administrator, into your PATH, then try again:" >&2
	        echo "    https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html" >&2
	        echo "All other tests run without it: make test" >&2
	        exit 1
	    fi
	    echo "==> installing with micromamba into $$folder: $$package"
	    rm -rf "$$folder"
	    micromamba create --quiet --yes --root-prefix "$(RINGSLOT_PEERS)/cache" --prefix "$$folder" \
	        --override-channels --channel conda-forge "$$package"
	    echo "$$package" >"$$folder/installed"
	done

.PHONY: python
python:
	@$(call install_missing,python3:python3)
	$(call install_python,$(PYTHON),$(PYTHON_PACKAGES))

.PHONY: node
node:
	@$(call install_missing,node:nodejs npm:npm)
	if [ "$$(cat "$(NODE)/installed" 2>/dev/null || true)" != "$(NODE_PACKAGES)" ]; then
	    echo "==> installing with npm into $(NODE): $(NODE_PACKAGES)"
	    mkdir -p "$(NODE)"
	    npm install --silent --no-save --no-audit --no-fund --prefix "$(NODE)" $(NODE_PACKAGES)
	    echo "$(NODE_PACKAGES)" >"$(NODE)/installed"
	fi

# The tests that make network namespaces need no administrator, but a system that allows user namespaces.
.PHONY: namespaces
namespaces:
	@$(call install_missing,ip:iproute2 unshare:util-linux nsenter:util-linux)

.PHONY: browser
browser:
	@$(call install_missing,chromium:chromium)

.PHONY: clean
clean: ## Remove all that was built and installed here; not the local cluster's data
	@if [ -d "$(ROOTS)" ]; then
	    $$([ "$$(id -u)" = 0 ] || echo sudo) rm -rf --one-file-system "$(ROOTS)"
	fi
	cargo clean
	rm -rf target

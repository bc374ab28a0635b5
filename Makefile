# SluiceMQ. `make help` lists the targets; each installs what it needs on first use.
VENV ?= .venv
BIN := $(VENV)/bin
PYTHON ?=
PYTHON_VERSION := $(shell cat .python-version)
# Test processes. Live tests often wait, so three suit two cores (tests/sharing.py). 0 runs them in pytest's own.
WORKERS ?= 3
# Or `uv pip`, which is faster but ignores pip's configuration.
PIP ?= $(BIN)/python -m pip --disable-pip-version-check
# The versions to install. With `CONSTRAINTS=`, a new environment gets the newest that setup.cfg allows.
CONSTRAINTS ?= deploy/constraints.txt
INSTALLED := $(VENV)/.installed
JARS := $(VENV)/.jars
# Tests start hundreds of Python processes. Without cached bytecode, each one compiles the source again.
unexport PYTHONDONTWRITEBYTECODE
.DEFAULT_GOAL := help
.PHONY: help venv check lint types audit constraints format test test-simulation test-integration test-system test-ci test-long test-hosts test-release simulate mutate costs docs conformance screenshots demo bench chaos up cluster notebooks spark-wheel clean

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

venv: $(INSTALLED) $(JARS) ## Set up .venv, the Python packages and the Kafka jars

check: lint types ## Check formatting, lint, types, layers and security, as CI does

lint: $(INSTALLED)
	$(BIN)/ruff format --check
	$(BIN)/ruff check
	$(BIN)/lint-imports
	$(BIN)/bandit --ini setup.cfg --quiet --recursive
	$(BIN)/python -m pip check

types: $(INSTALLED)
	$(BIN)/mypy

audit: $(INSTALLED) ## Check installed packages for known vulnerabilities (needs the network)
	$(BIN)/pip-audit --local --skip-editable --progress-spinner off

# It does not depend on the installation, which fails while the constraints contradict setup.cfg.
constraints: | $(BIN)/uv ## Pin what setup.cfg newly needs in deploy/constraints.txt; CONSTRAINTS_ARGS=--upgrade renews all
	$(BIN)/uv pip compile setup.cfg --all-extras --universal --python-version $(PYTHON_VERSION) --quiet --no-annotate --no-emit-package pip \
	  --custom-compile-command 'make constraints' --output-file deploy/constraints.txt $(CONSTRAINTS_ARGS)

format: $(INSTALLED) ## Format the code and apply lint fixes
	$(BIN)/ruff format
	$(BIN)/ruff check --fix

test: $(INSTALLED)-test $(JARS) ## Before each commit: unit and property tests, and each main feature on a real stack
	$(BIN)/python -m pytest --quiet -n $(WORKERS) --suite=quick --hypothesis-profile=quick $(PYTEST_ARGS)

# CI gives it only the CPU that the other suites leave idle, so a test may have to wait for most of their run.
test-simulation: $(INSTALLED) ## 200 seeds, and the live tests on the simulation
	$(BIN)/python -m pytest --quiet -n 2 --timeout=3600 --suite=simulation tests/simulation $(PYTEST_ARGS)

test-integration: $(INSTALLED) $(JARS) ## Every feature on real servers, and with other clients
	$(BIN)/python -m pytest -n $(WORKERS) --suite=integration $(PYTEST_ARGS)

test-system: $(INSTALLED) $(JARS) ## Failure, cluster, browser, upgrade and packaging tests
	$(BIN)/python -m pytest -n $(WORKERS) --suite=system $(PYTEST_ARGS)

test-ci: $(INSTALLED) $(JARS) ## CI's part of the two above: this change's turn, and what it touches
	$(BIN)/python -m pytest -n $(WORKERS) --suite=integration --suite=system --rotate $(PYTEST_ARGS)

test-long: $(INSTALLED) $(JARS) ## The tests that do not fit into CI
	$(BIN)/python -m pytest -n 2 --suite=long $(PYTEST_ARGS)

test-hosts: $(INSTALLED) $(JARS) ## Run the deployment files on several test hosts and in containers (needs root)
	$(BIN)/python -m pytest --suite=hosts --capture=no --verbose $(PYTEST_ARGS)

test-release: check test test-simulation test-integration test-system test-long test-hosts ## Everything, before a release

simulate: $(INSTALLED)-test ## Run the whole cluster in one process, under seeded faults
	@$(BIN)/python -m tests.simulation $(SIMULATE_ARGS)

mutate: $(INSTALLED)-test ## Break conditions of the delivery path, and check that seeds notice
	@$(BIN)/python -m tests.simulation.mutation $(MUTATE_ARGS)

costs: $(INSTALLED)-test ## Count the Kafka records, Kafka requests and store calls of each operation
	@$(BIN)/python -m tests.simulation.costs $(COSTS_ARGS)

docs: $(INSTALLED) ## Regenerate the references
	$(BIN)/python -m tools.reference

conformance: $(INSTALLED) ## Write docs/development/conformance.md: each MQTT requirement and its tests
	$(BIN)/python -m pytest tests/conformance --write-conformance

screenshots: $(INSTALLED) $(JARS) ## Retake the screenshots in docs/console, on a real stack
	$(BIN)/python -m tools.screenshots docs/console

spark-wheel: $(BIN)/python ## Build the small wheel for Spark jobs into dist/
	rm -rf tools/spark-wheel/build
	$(BIN)/python -m pip wheel --quiet --disable-pip-version-check --wheel-dir dist tools/spark-wheel/

demo: $(INSTALLED)-demo ## Replay a real data set through two gateways and check every delivery
	@$(BIN)/sluicemq demo

bench: $(INSTALLED) $(JARS) ## Run the benchmarks and their baselines: table, JSON and plots
	$(BIN)/python -m bench $(BENCH_ARGS)

chaos: $(INSTALLED) $(JARS) ## Inject random faults under traffic, and check every delivery
	$(BIN)/python -m tests.chaos $(CHAOS_ARGS)

up: $(INSTALLED)-embedded,admin ## Run a full stack on ./data until Ctrl-C; UP_ARGS adds flags
	@$(BIN)/sluicemq up --data data --kafka-port 9092 $(UP_ARGS)

cluster: $(INSTALLED)-cluster,admin ## Like up, with the router and sinks on a two-worker Spark cluster
	@$(BIN)/sluicemq up --data data-cluster --spark-workers 2

notebooks: $(INSTALLED)-notebooks ## Open the notebooks in Jupyter, on a stack of their own (data-notebooks)
	@$(BIN)/sluicemq notebooks

clean: ## Remove .venv, build output and caches, except the shared jar cache
	rm -rf $(VENV) build dist *.egg-info .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

# Use PYTHON, or the Python of .python-version, or a newer one. Java is checked before anything is downloaded.
$(BIN)/python:
	@echo "Creating $(VENV)"
	@found=; for python in "$(PYTHON)" python$(PYTHON_VERSION) python3 python; do \
	  if [ -n "$$python" ] && "$$python" -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; \
	  then found="$$python"; break; fi; done; \
	if [ -z "$$found" ]; then echo "There is no Python $(PYTHON_VERSION) on PATH: install it (uv python install $(PYTHON_VERSION)), or name it with make PYTHON=/path/to/python." >&2; exit 1; fi; \
	"$$found" -m admin.stack.java || exit 1; \
	"$$found" -m venv $(VENV) || { rm -rf $(VENV); echo "This Python cannot create a virtual environment: install its venv module (Debian: apt-get install python$(PYTHON_VERSION)-venv)." >&2; exit 1; }

$(BIN)/uv: | $(BIN)/python
	$(BIN)/python -m pip install --quiet --disable-pip-version-check $(CONSTRAINTS:%=--constraint %) uv

# Arguments: the extras, and options of pip. Python compiles the few modules that it imports.
# Without PEP 517, Debian's pip installs pyspark with a warning, and in a format whose extras uv later overlooks.
define install
@echo "Installing sluicemq[$(1)] into $(VENV)"
@for try in 1 2 3; do \
  PIP_USE_PEP517=1 VIRTUAL_ENV=$(VENV) $(PIP) install --no-compile $(CONSTRAINTS:%=--constraint %) $(2) --editable '.[$(1)]' && exit 0; done; \
echo "The Python packages could not be installed: check the network or proxy, then try again." >&2; exit 1
@touch $@
endef

$(INSTALLED)-test: setup.cfg pyproject.toml $(CONSTRAINTS) | $(BIN)/python
	$(call install,test,--quiet)

$(INSTALLED): $(INSTALLED)-test
	$(call install,dev,--quiet)

# Only the named extras, with pip's progress.
$(INSTALLED)-%: setup.cfg pyproject.toml $(CONSTRAINTS) | $(BIN)/python
	$(call install,$*)

$(JARS): admin/stack/ivy.xml | $(INSTALLED)-test
	@$(BIN)/python -m admin.stack.jars
	@$(BIN)/python -m admin.stack.class_archives
	@touch $@

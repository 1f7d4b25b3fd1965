# Each target takes a few lines; the work is in Python (halab) and in .ci/setup.
PY := .venv/bin/python
HALAB := .venv/bin/halab
PORT :=

# Where setup refuses the system, `run` and `lab` use the container image. CONTAINER=1 asks for that.
CONTAINER := $(shell sh halab/cli/install-packages.sh >/dev/null 2>&1 || echo 1)
ifeq ($(CONTAINER),1)
SETUP :=
COURSE := sh .ci/container
else
SETUP := setup
COURSE := $(HALAB)
endif

.PHONY: setup run lab test lint test-unit test-live test-install test-routes test-laptop test-class test-vm check nbval record book image wsl bench bench-class bench-profile mutants exercises upstream pcs clean drills soak pictures

setup: ## install what is missing: Debian packages and .venv
	@sh .ci/setup

run: $(SETUP) ## everything without a person: image, lab, every chapter from start to grade (TO=05: up to chapter 05)
	$(COURSE) run $(if $(TO),--to $(TO))

lab: $(SETUP) ## JupyterLab with your own copies of the chapters (in work/), in your browser (PORT=9000: on this port)
	$(COURSE) lab $(if $(PORT),--port $(PORT))

test: ## the tests of this project (the live ones need root or sudo; the tests of JupyterLab need Chromium)
	@sh .ci/setup chromium node-configurable-http-proxy openvswitch-switch slirp4netns sudo
	@$(MAKE) lint test-unit
	$(PY) -m pytest $(ALONE)
	@$(MAKE) test-live

lint: ## style, types, and which package may import which
	$(PY) -m ruff check . && $(PY) -m ruff format --check . && $(PY) -m mypy && $(dir $(PY))lint-imports

test-unit: ## the tests that need no lab
	$(PY) -m pytest --numprocesses 2 tests/unit tests/notebooks

SLOWEST := --durations=20 --durations-min=10 # pytest prints how long the slowest tests took
# These compare the machine before and after.
ALONE := tests/live/test_machine.py tests/live/test_soak.py
# The others run two at a time, the longest ones first: they mostly wait.
LONGEST := tests/live/test_journey.py tests/live/test_nbval.py
OTHERS := $(filter-out $(LONGEST) $(ALONE),$(wildcard tests/live/test_*.py tests/browser/test_*.py))
test-live:
	$(PY) -m pytest $(SLOWEST) --numprocesses 2 --dist loadfile --no-loadscope-reorder $(LONGEST) $(OTHERS)

test-install: setup ## the README's commands on a clean Debian 13 and 12, in containers; needs a Docker engine (TO=05: up to chapter 05 on both)
	$(PY) -m pytest $(SLOWEST) --numprocesses 2 --dist loadfile tests/install $(if $(TO),--to $(TO))

test-routes: setup ## install from a checkout, a wheel, git and environment.yml (needs micromamba), and run chapter 01 with each
	$(PY) -m pytest $(SLOWEST) tests/install/test_routes.py -m slow

test-laptop: ## run chapters 01 and 02 as a user with sudo, on an emulated stock Debian 13 with cgroup v2 and AppArmor
	@sh .ci/setup qemu-system-x86
	$(PY) -m pytest $(SLOWEST) tests/install/test_laptop.py -m slow

test-class: ## grade twenty hand-ins: right and wrong ones, of several editors, and hostile ones; also with Dask, and with JupyterHub
	@sh .ci/setup node-configurable-http-proxy
	$(PY) -m pytest $(SLOWEST) tests/live/test_class.py tests/live/test_hub.py -m slow

pcs: setup ## verify that the pcs commands in the book do the same as the crm commands beside them
	$(PY) -m pytest $(SLOWEST) tests/live/test_pcs.py -m slow

test-vm: ## check that emulated machines give the same verdicts as containers (about an hour: every instruction is emulated)
	@HALAB_ENGINE=vm HALAB_BRIDGE=openvswitch sh .ci/setup
	$(PY) -m pytest tests/vm

check: ## grade the lab as it is now
	$(HALAB) check

ENGINE := docker
image: ## build the container image ha-workbook, which has everything in it (OPTIONS: more options of `docker build`)
	@$(ENGINE) version >/dev/null || { echo "no container engine answers; start Docker, or set ENGINE=podman" >&2; exit 3; }
	$(ENGINE) build --tag ha-workbook --file Containerfile \
		--label org.opencontainers.image.revision=$$(git rev-parse HEAD) $(OPTIONS) .

wsl: image ## turn the container image ha-workbook into build/ha-workbook.wsl, which Windows installs
	@mkdir -p build
	container=$$($(ENGINE) create ha-workbook) && $(ENGINE) export $$container | \
		python3 .ci/wsl.py > build/ha-workbook.wsl; code=$$?; $(ENGINE) rm $$container; exit $$code

bench: setup ## measure durations and memory beside the least that could do the same (IMAGE=1: also build the image)
	$(PY) -m tests.bench --record $(if $(IMAGE),--image)

bench-class: setup ## measure how many hand-ins this machine grades in an hour (takes about 40 minutes)
	$(PY) -m tests.bench.classes --labs 1 --students 12
	$(PY) -m tests.bench.classes --labs 4 --students 12

bench-profile: ## show which programs use the processors while halab works (takes about 6 minutes)
	@sh .ci/setup linux-perf
	$(PY) -m tests.bench.profiles

mutants: setup ## break a running cluster in every known way, and verify that the checks notice; continues after an interruption (STAGE=05: only after chapter 05; AGAIN=1: everything again)
	$(PY) -m tests.mutants.matrix --labs $(or $(LABS),2) $(if $(STAGE),--stage $(STAGE)) $(if $(AGAIN),--again)

nbval: setup ## run every chapter on a new lab, and compare its outputs with the committed ones
	export HALAB_NAME=nbval; $(HALAB) down && $(HALAB) up --empty && \
		$(HALAB) exec -- $(PY) -m tests.nbval; code=$$?; $(HALAB) down; exit $$code

record: setup run ## run every chapter, and store its outputs in notebooks/
	$(PY) -P -m halab.course.record_outputs

book: setup ## build a web site with the executed chapters, in build/book/html
	$(PY) -P -m halab.course.book

exercises: setup ## leave every exercise blank, one at a time, and verify that its checks notice
	HALAB_NAME=exercises $(HALAB) up --empty && HALAB_NAME=exercises $(HALAB) exec -- \
		$(PY) -m tests.exercises; code=$$?; HALAB_NAME=exercises $(HALAB) down; exit $$code

upstream: setup ## run the cluster tests of crmsh and pacemaker themselves against the cluster of chapter 07
	export HALAB_NAME=upstream; $(HALAB) down && $(HALAB) run && \
		$(HALAB) exec --root -- $(PY) -m tests.upstream --record; code=$$?; $(HALAB) down; exit $$code

clean: ## end the lab, and remove .venv, build/ and caches (not the image, not runs/)
	-test ! -x $(PY) || $(HALAB) down
	rm -rf build .venv .mypy_cache .pytest_cache .ruff_cache halab.egg-info

pictures: setup ## redraw the pictures of the README and the book
	@sh .ci/setup chromium
	$(PY) -m tests.pictures

drills: setup ## measure every fault ten times, without and with fencing, on labs side by side; continues after an interruption
	$(PY) -P -m halab.drills.campaign

soak: setup ## test a lab with random commands, crashes and damaged files for an hour (DURATION=10: ten minutes; SEED=7: repeat the run with seed 7)
	$(PY) -m tests.soak --minutes $(or $(DURATION),60) $(if $(SEED),--seed $(SEED)) --record

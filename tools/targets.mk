##@ Write generated files

lock: setup ## write requirements.lock after a change of pyproject.toml (OPTIONS=--upgrade: newest versions)
	$(PY) install/lock.py $(OPTIONS)

record: setup ## run chapters 01 to 07, the tour and the rehearsal in one lab, and store their outputs in notebooks/ (TO=14: up to chapter 14)
	$(HALAB) run $(if $(TO),--to $(TO)) --labs 1
	$(PY) -m papermill notebooks/tour.ipynb build/tour.ipynb
	$(PY) -m papermill notebooks/rehearsal.ipynb build/rehearsal.ipynb
	$(PY) -m tools.record_outputs

diagrams: setup ## draw the chapters' diagrams again, and write the sheet of commands and the reference pages
	$(PY) -m tools.diagrams
	$(PY) -m tools.sheet
	$(PY) -m tools.reference

pictures: setup ## redraw the pictures of the README and the book
	@sh install/setup chromium
	$(PY) -m tests.pictures

outputs: setup ## renew the manual's outputs of commands, and its pictures of a class's results (PARTS="audit preview": only these, which need no lab)
	@sh install/setup chromium
	HALAB_NAME=manual $(PY) -m tests.outputs $(PARTS)

drills: setup ## measure every fault ten times, without and with fencing, and write docs/measured.md; continues after an interruption
	$(PY) -m tools.campaign

.PHONY: lock record diagrams pictures outputs drills

##@ Install in other ways

setup-student: ## the same, with only the Python packages that the course needs
	@PYTHON_GROUP=student sh install/setup

wsl: image ## turn the container image ha-workbook into build/ha-workbook.wsl, which Windows installs
	@mkdir -p build
	container=$$($(ENGINE) create ha-workbook) && $(ENGINE) export $$container | \
		python3 install/wsl.py > build/ha-workbook.wsl; code=$$?; $(ENGINE) rm $$container; exit $$code

.PHONY: setup-student wsl

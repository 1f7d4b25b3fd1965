# For conda users: the same dependencies as pyproject.toml, checked by tests/unit/test_environment.py.
# libvirt-python is compiled against the system's libvirt.
#
#   sudo apt-get install gcc libc6-dev pkg-config libvirt-dev
#   conda env create -f environment.yml && conda activate halab && pip install --no-deps -e .
#   halab setup && halab lab
name: halab
channels:
  - conda-forge
  - nodefaults
dependencies:
  - python>=3.15
  - pip
  # conda-forge follows a new Python or JupyterLab late, so pip installs the rest.
  - pip:
      - charset-normalizer>=3.3,<4
      - click>=8.1,<9
      - cryptography>=42,<60
      - ipykernel>=7.3,<8
      - ipython>=8.20,<10
      - itables>=2.9,<3
      - jinja2>=3.1,<4
      - jsonschema>=4.26,<5
      - jupyter>=1.1,<2
      - jupyter-server-proxy>=4.5,<5
      - jupyter_client>=8.9,<9
      - jupyter_core>=5,<6
      - jupyter_server_terminals>=0.5,<1
      - jupyterlab>=4.7,<4.8
      - libvirt-python>=9,<13
      - lxml>=5,<7
      - markdown-it-py>=3,<5
      - matplotlib>=3.8,<4
      - nbclient>=0.10,<0.12
      - nbconvert>=7.16,<8
      - nbformat>=5.10,<6
      - nbval>=0.11,<0.12
      - openpyxl>=3.1,<4
      - papermill>=2.6,<3
      - paramiko>=3.4,<6
      - pexpect>=4.9,<5
      - pg8000>=1.31,<2
      - pillow>=10,<14
      - psutil>=5.9,<8
      - pydantic>=2.7,<3
      - pydantic-settings>=2.4,<3
      - pytest>=8,<10
      - python-dateutil>=2.9,<5
      - pyyaml>=6,<7
      - rich>=13.7,<16
      # for grading on several machines
      - dask>=2025.1
      - distributed>=2025.1
      # for working on this project itself
      - axe-playwright-python>=0.1.8,<0.2
      - build>=1.2,<2
      - httpx>=0.27,<1
      - hypothesis>=6.100,<7
      - import-linter>=2.18,<3
      - jupyterhub>=5,<7
      - lxml-stubs>=0.5,<1
      - mypy>=1.10,<3
      - nbgrader>=0.9.5,<0.10
      - packaging>=24,<28
      - playwright>=1.48,<2
      - pytest-timeout>=2.3,<3
      - pytest-xdist>=3.6,<4
      - ruff>=0.6,<1
      - setuptools>=77,<90
      - tornado>=6.4,<7
      - traitlets>=5.14,<6
      - types-paramiko>=3.4
      - types-pexpect>=4.9
      - types-psutil>=5.9
      - types-pyyaml>=6
      - websocket-client>=1.7,<2
      # for the book
      - myst-nb>=1.2,<2
      - pygments>=2.17,<3
      - sphinx>=8,<10
      - sphinx-book-theme>=1.1,<2

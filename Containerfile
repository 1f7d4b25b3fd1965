# The whole course in one image. `make image` builds it; docs/container.md explains it.
# Nothing here names an architecture: apt, pip and mmdebstrap choose the machine's own.

# Python, and wheels of the locked packages that students need, and of setuptools, which builds halab.
# The compiler stays in this stage.
FROM debian:13 AS packages
WORKDIR /source
COPY halabctl/machine/install-packages.sh halabctl/machine/programs.txt ./
RUN sh install-packages.sh $(awk '$1 == "setup" { print $2 }' programs.txt)
COPY .python-version requirements.lock ./
COPY install/fetch_python.py install/make_venv.py install/python_packages.py install/
COPY halabctl/root_side/images/mirror_access.py halabctl/root_side/images/
ARG CONDA_CHANNEL_ALIAS
# The image needs neither the installers nor the groups after `student`, except for setuptools.
RUN python3 -B install/make_venv.py /opt/halab \
    && sed --in-place -e '1,/^# group: student/d' \
        -e '/^# group: book/,${/^setuptools==/,/[^\\]$/!d}' requirements.lock \
    && CC=gcc /opt/halab/bin/pip wheel --no-deps --require-hashes --wheel-dir=/wheels -r requirements.lock \
    && rm -rf /opt/halab/base/include /opt/halab/base/share/man /opt/halab/base/lib/*.a
COPY . ./
RUN /opt/halab/bin/pip install --no-index --no-deps --find-links=/wheels /wheels/*.whl .

FROM debian:13
COPY halabctl/machine/install-packages.sh halabctl/machine/programs.txt /usr/share/halab/
RUN cd /usr/share/halab \
    && sh install-packages.sh ca-certificates sudo tini zstd \
        $(awk '$1 == "always" || $1 == "nodes" { print $2 }' programs.txt) \
    && rm -rf /var/lib/apt/lists/*
COPY --from=packages /opt/halab /opt/halab
RUN ln -s /opt/halab/bin/halab /usr/local/bin/
ENV LANG=C.UTF-8

# The golden image of the nodes is packed. The first start unpacks it on the volume, because the
# layers of an overlay cannot lie in the container's own file system.
ARG HALAB_MIRROR
RUN export HALAB_CACHE=/tmp/images \
    && halab image \
    && name=$(basename /tmp/images/trixie-*) \
    && tar --create --zstd --numeric-owner --xattrs --xattrs-include='*' \
        --file="/usr/share/halab/$name.tar.zst" --directory="/tmp/images/$name" . \
    && rm -rf /tmp/images

# The devcontainer adds the programs that a checkout needs.
ARG MORE_PACKAGES
RUN sh /usr/share/halab/install-packages.sh $MORE_PACKAGES && rm -rf /var/lib/apt/lists/*

# Jupyter and the notebooks run as this user. As on any machine, sudo starts the lab.
RUN useradd --create-home --shell /bin/bash student \
    && echo 'student ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/student

ENV HALAB_STATE=/var/lib/halab/labs HALAB_CACHE=/var/lib/halab/images
VOLUME /var/lib/halab
WORKDIR /work
EXPOSE 8888
COPY install/entrypoint /usr/local/bin/ha-workbook
ENTRYPOINT ["ha-workbook"]
CMD ["lab"]
# Healthy means that the lab host runs commands. The nodes are not asked: that would disturb them.
HEALTHCHECK --interval=60s --start-period=180s CMD ["ha-workbook", "exec", "true"]
LABEL org.opencontainers.image.title="The HA workbook" \
      org.opencontainers.image.description="Linux high availability on a real three-node cluster" \
      org.opencontainers.image.licenses="MIT"

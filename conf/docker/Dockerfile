# An image that runs a cluster, or one machine of a cluster. See docs/start/install.md. Build it in the checkout's root:
#
#   docker build -f conf/docker/Dockerfile -t aurora-mysql .

FROM rust:1.100-slim-bookworm AS toolchain

# This stage builds the project without its Python files. A change to them then reuses the compiled core and the dependencies.
FROM python:3.14-slim-bookworm AS dependencies
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    ca-certificates gcc libc6-dev
COPY --from=toolchain /usr/local/rustup /usr/local/rustup
COPY --from=toolchain /usr/local/cargo /usr/local/cargo
ENV RUSTUP_HOME=/usr/local/rustup CARGO_HOME=/usr/local/cargo PATH=/usr/local/cargo/bin:$PATH
WORKDIR /src
COPY pyproject.toml ./
COPY conf/constraints.txt conf/
COPY aurora_mysql/core/native aurora_mysql/core/native
# Unlike the option --constraint, this variable also locks maturin, which builds the project.
ENV PIP_CONSTRAINT=/src/conf/constraints.txt PIP_NO_CACHE_DIR=1
RUN mkdir replicas && touch README.md aurora_mysql/__init__.py replicas/__init__.py \
    && python3.14 -m venv /opt/aurora-mysql \
    && /opt/aurora-mysql/bin/pip install '.[objects,kms,cloudwatch]' \
    && /opt/aurora-mysql/bin/pip uninstall -y aurora-mysql

FROM dependencies AS project
COPY . /checkout
# Cargo compares modification times, so the crate's files must stay the ones that it has compiled.
RUN rm -r /checkout/aurora_mysql/core/native && cp -a /checkout/. . \
    && /opt/aurora-mysql/bin/pip install --no-deps --no-warn-script-location --root /project .

FROM python:3.14-slim-bookworm
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    ca-certificates curl etcd-server mariadb-client-core postgresql tini tzdata \
    && rm -rf /var/lib/apt/lists/*
RUN useradd --uid 3306 --user-group --home-dir /var/lib/aurora-mysql aurora-mysql \
    && install -d -o aurora-mysql /var/lib/aurora-mysql /var/lib/aurora-mysql/conf \
    && install -d -o aurora-mysql -m 700 /var/lib/aurora-mysql/data
COPY --from=dependencies /opt/aurora-mysql /opt/aurora-mysql
COPY --from=project /project/opt/aurora-mysql /opt/aurora-mysql
COPY --chmod=644 conf/docker/cluster.toml /var/lib/aurora-mysql/conf/cluster.toml
ENV PATH=/opt/aurora-mysql/bin:$PATH LANG=C.UTF-8
# Kubernetes can check only of a number that it isn't root.
USER 3306
WORKDIR /var/lib/aurora-mysql
VOLUME /var/lib/aurora-mysql/data
EXPOSE 3306 3307 3308
ENTRYPOINT ["tini", "--"]
CMD ["aurora-mysql", "start"]

# An image that runs a cluster, or one machine of a cluster. See docs/start/install.md. Build it in the checkout's root:
#
#   docker build -f conf/docker/Dockerfile -t aurora-mysql .
FROM debian:bookworm-slim AS build
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    ca-certificates cargo-web gcc libc6-dev python3-venv
COPY . /src
# Unlike the option --constraint, this variable also locks maturin, which builds the project.
ENV PIP_CONSTRAINT=/src/conf/constraints.txt
RUN python3 -m venv /opt/aurora-mysql && /opt/aurora-mysql/bin/pip install --no-cache-dir '/src[objects,kms,cloudwatch]'

FROM debian:bookworm-slim
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    ca-certificates curl etcd-server mariadb-client-core postgresql python3 tini tzdata \
    && rm -rf /var/lib/apt/lists/*
RUN useradd --uid 3306 --user-group --home-dir /var/lib/aurora-mysql aurora-mysql \
    && install -d -o aurora-mysql /var/lib/aurora-mysql /var/lib/aurora-mysql/conf \
    && install -d -o aurora-mysql -m 700 /var/lib/aurora-mysql/data /var/lib/aurora-mysql/join
COPY --from=build /opt/aurora-mysql /opt/aurora-mysql
COPY --chmod=644 conf/docker/cluster.toml /var/lib/aurora-mysql/conf/cluster.toml
COPY --chmod=755 conf/docker/start-machine /usr/local/bin/start-machine
ENV PATH=/opt/aurora-mysql/bin:$PATH LANG=C.UTF-8
USER aurora-mysql
WORKDIR /var/lib/aurora-mysql
VOLUME /var/lib/aurora-mysql/data
EXPOSE 3306 3307 3308
ENTRYPOINT ["tini", "--"]
CMD ["aurora-mysql", "start"]
